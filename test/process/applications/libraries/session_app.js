// Users log in at one web server and come back to the other.
const express = require("express");
const session = require("express-session");
const { anyOf, listen, nodeRedis, repeat, say } = require("./common");

async function server(i) {
  // The package is an ES module only, and `import` ignores NODE_PATH.
  const { RedisStore } = require(`${process.env.NODE_PATH}/connect-redis/dist/connect-redis.js`);
  const store = new RedisStore({ client: await nodeRedis(i) });
  return listen(express()
    .use(session({ store, secret: "test", resave: false, saveUninitialized: false }))
    .get("/login/:user", (request, response, next) => {
      request.session.user = request.params.user;
      request.session.save((cause) => (cause ? next(cause) : response.end()));
    })
    .get("/logout", (request, response, next) => request.session.destroy((cause) => (cause ? next(cause) : response.end())))
    .get("/me", (request, response) => response.end(request.session.user ?? "nobody"))
    // eslint-disable-next-line no-unused-vars -- Express knows a handler of errors by its four parameters.
    .use((cause, request, response, next) => (response.headersSent ? say("error", cause.message)
                                                                   : response.status(500).end(cause.message))));
}

async function get(url, cookie = "") {
  const response = await fetch(url, { headers: { cookie } });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return { text, cookie: response.headers.get("set-cookie")?.split(";")[0] };
}

Promise.all([0, 1].map(server)).then(([first, second]) => {
  const users = [];
  repeat(60, async (n) => {
    const user = { name: `u${n}`, cookie: (await get(`${first}/login/u${n}`)).cookie };
    if (n % 3 === 2) {
      await get(`${second}/logout`, user.cookie);
      user.name = "nobody";
    }
    users.push(user);
    for (const { name, cookie } of [user, anyOf(users)]) {
      const { text } = await get(`${second}/me`, cookie);
      if (text !== name) say("wrong", "the session of", name, "names", text);
    }
    say("ok", "session");
  });
});
