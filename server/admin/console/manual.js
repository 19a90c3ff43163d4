// Shows the manual that is built into this node, so it matches the node's version and needs no other server.
// An address is /manual#PAGE or /manual#PAGE:ANCHOR, where PAGE is the path in docs/ without ".md". A search is /manual#?WORDS.
import { ask, explained } from "./api.js";
import { searchResults, sectionsOf } from "./manual_search.js";
import { renderMarkdown } from "./markdown.js";
import { $, holding, linkTo, make } from "./page.js";

const INDEX = "README";
const ROOT = "file:///docs/"; // Relative links are resolved against this, and it is never requested.
let shownPage = null;
let sections = null; // Those of all pages, from the first search on.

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

const renderPage = async (page) => renderMarkdown(await readPage(page), targetsOf(page));

async function search(words) {
  await contentsShown;
  const pages = new Set([...$("contents").querySelectorAll("a[href^='#']")].map((link) => link.hash.slice(1)));
  sections ??= (await Promise.all([...pages].map(async (page) => sectionsOf(page, await renderPage(page))))).flat();
  $("manual-words").value = words;
  return searchResults(sections, words);
}

// The browser restores a position before the page of that address has arrived, so each entry of the history keeps its own.
const keepPosition = () => history.replaceState({ top: scrollY }, "");

async function followAddress() {
  const address = location.hash,
    top = history.state?.top,
    [named, anchor] = address.slice(1).split(":"),
    page = named || INDEX;
  if (page !== shownPage) {
    const content = page.startsWith("?") ? search(new URLSearchParams("q=" + page.slice(1)).get("q")) : renderPage(page),
      elements = await content.catch((error) => error);
    if (address !== location.hash) return;
    const failed = elements instanceof Error;
    shownPage = failed ? null : page;
    $("text").replaceChildren(...(failed ? [make("p", "notice error", explained(elements))] : elements));
    document.title = $("text").querySelector("h1")?.textContent.concat(" · Cairn") ?? "Cairn";
    markCurrentPage();
  }
  const heading = [...$("text").querySelectorAll("[data-anchor]")].find((one) => one.dataset.anchor === anchor);
  if (heading && top === undefined) heading.scrollIntoView();
  else scrollTo(0, top ?? 0);
}

const contentsShown = showNavigation().catch((error) => $("contents").replaceChildren(explained(error)));
history.scrollRestoration = "manual";
for (const kind of ["scrollend", "click", "submit"]) addEventListener(kind, keepPosition, { capture: true });
window.addEventListener("hashchange", followAddress);
$("manual-search").addEventListener("submit", (event) => {
  event.preventDefault();
  location.hash = "?" + encodeURIComponent($("manual-words").value.trim());
});
followAddress();
