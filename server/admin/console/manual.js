// Shows the manual that is built into this node, so it matches the node's version and needs no other server.
// An address is /manual#PAGE or /manual#PAGE:ANCHOR, where PAGE is the path in docs/ without ".md".
import { ask, explained } from "./api.js";
import { renderMarkdown } from "./markdown.js";
import { $, holding, linkTo, make } from "./page.js";

const INDEX = "README";
const ROOT = "file:///docs/"; // Relative links are resolved against this, and it is never requested.
let shownPage = null;

const fileAddress = (path) => "/manual/file?" + new URLSearchParams({ path });
const readPage = async (page) => (await ask(fileAddress(page + ".md"))).text();

// A link to a file that the node does not have, such as source code, becomes plain text. Screenshots are left out.
function targetsOf(page) {
  const resolve = (address) => new URL(address, ROOT + page + ".md"),
    pathIn = (url, suffix) =>
      url.href.startsWith(ROOT) && url.pathname.endsWith(suffix) ? url.pathname.slice("/docs/".length) : null;
  return {
    link(address, children) {
      const url = resolve(address),
        path = pathIn(url, ".md");
      if (path) return linkTo("#" + path.slice(0, -".md".length) + url.hash.replace("#", ":"), ...children);
      if (!/^https?:$/.test(url.protocol)) return holding("span", "", ...children);
      return Object.assign(linkTo(url.href, ...children), { rel: "noreferrer" });
    },
    image(address, text) {
      const path = pathIn(resolve(address), ".svg");
      return path ? Object.assign(make("img"), { src: fileAddress(path), alt: text }) : "";
    },
  };
}

// The navigation has the sections of the index page, each with the pages that it links to.
async function showNavigation() {
  const index = holding("div", "", ...renderMarkdown(await readPage(INDEX), targetsOf(INDEX)));
  const entries = [...index.querySelectorAll("h2, h2 ~ * a")];
  $("contents").replaceChildren(...entries.filter((entry) => !entry.hash?.includes(":")));
  markCurrentPage();
}

function markCurrentPage() {
  for (const link of $("contents").querySelectorAll("a")) link.ariaCurrent = link.hash === "#" + shownPage ? "page" : null;
  const current = $("contents").querySelector("[aria-current]");
  if (current && current.offsetTop > $("contents").scrollTop + $("contents").clientHeight - current.offsetHeight)
    $("contents").scrollTop = current.offsetTop - $("contents").clientHeight / 2;
}

async function followAddress() {
  const address = location.hash,
    [named, anchor] = address.slice(1).split(":"),
    page = named || INDEX;
  if (page !== shownPage) {
    const text = await readPage(page).catch((error) => error);
    if (address !== location.hash) return;
    const failed = text instanceof Error;
    shownPage = failed ? null : page;
    $("text").replaceChildren(
      ...(failed ? [make("p", "notice error", explained(text))] : renderMarkdown(text, targetsOf(page))),
    );
    document.title = $("text").querySelector("h1")?.textContent.concat(" · Cairn") ?? "Cairn";
    markCurrentPage();
  }
  const heading = [...$("text").querySelectorAll("[data-anchor]")].find((one) => one.dataset.anchor === anchor);
  if (heading) heading.scrollIntoView();
  else scrollTo(0, 0);
}

window.addEventListener("hashchange", followAddress);
followAddress();
showNavigation().catch((error) => $("contents").replaceChildren(explained(error)));
