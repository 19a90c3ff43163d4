// Keeps a login across reloads, and shares it with the other tabs of this address. What is kept is the token of a
// session, which the node can end. A password or a token that the user has typed stays in the page's memory.
import { access, askJson, currentProcess, isMixed } from "./api.js";

const STORED = "cairn-session";
const tabs = new BroadcastChannel(STORED);
// `token` is that of the session, and `process` has made it. A session ends with its process.
const session = { token: null, process: null };

// A browser may refuse storage. The login then lasts until the next reload.
function withStorage(use) {
  try {
    return use(sessionStorage);
  } catch {
    return null;
  }
}

function keep(token) {
  session.token = token;
  withStorage((storage) => (token === null ? storage.removeItem(STORED) : storage.setItem(STORED, token)));
}

export const isBySession = () => access.token !== null && access.token === session.token;

export function forgetSession() {
  keep(null);
  session.process = null;
}

// Takes the login that this tab has kept. Otherwise it asks the other tabs, and `arrived` runs if one of them has a login.
export function restoreLogin(arrived) {
  access.token = session.token = withStorage((storage) => storage.getItem(STORED));
  tabs.onmessage = ({ data }) => {
    if (data.wanted && session.token) tabs.postMessage({ token: session.token });
    if (data.ended && access.token) {
      forgetSession();
      location.reload();
    }
    if (data.token && !access.token) {
      keep(data.token);
      Object.assign(access, { user: "", token: data.token });
      arrived();
    }
  };
  if (!access.token) tabs.postMessage({ wanted: true });
}

// Call this after the node has accepted the login. After a restart of the node it makes a new session.
export async function keepLogin() {
  if (!access.token || isBySession() || isMixed() || session.process === currentProcess()) return;
  session.process = currentProcess();
  const made = await askJson("/v1/session", "POST").catch(() => null);
  if (!made) return;
  keep(made.token);
  tabs.postMessage({ token: made.token }); // Other tabs may be waiting for a login.
}

const LOGOUT_PATIENCE_MS = 2000;

export async function logOut() {
  const token = session.token;
  forgetSession();
  access.token = null;
  tabs.postMessage({ ended: true });
  if (token) {
    await fetch("/v1/session", {
      method: "DELETE",
      headers: { Authorization: "Bearer " + token },
      credentials: "omit",
      signal: AbortSignal.timeout(LOGOUT_PATIENCE_MS),
    }).catch(() => {});
  }
  location.reload();
}
