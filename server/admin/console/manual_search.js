// Searches the sections of the manual's pages in the browser, so that the node needs no index.
import { holding, linkTo, make } from "./page.js";
import { count } from "./text.js";

const HITS_SHOWN = 30,
  EXCERPT_CHARACTERS = 220;

// `elements` are the rendered blocks of a page. Each heading begins a section.
export function sectionsOf(page, elements) {
  const sections = [];
  for (const element of elements) {
    const anchor = element.dataset?.anchor;
    if (anchor !== undefined) {
      const title = sections.length ? `${sections[0].title} › ${element.textContent}` : element.textContent;
      sections.push({ address: `#${page}:${anchor}`, title, text: "" });
    } else if (sections.length) {
      const parts = element.querySelectorAll?.("th, td, li") ?? [];
      sections.at(-1).text += [...(parts.length ? parts : [element])].map((part) => part.textContent + " ").join("");
    }
  }
  return sections;
}

// A section must have every word. A word in its title counts more than any number in its text.
function scoreOf({ title, text }, words) {
  const scores = words.map((word) => {
    const times = text.toLowerCase().split(word).length - 1;
    return (title.toLowerCase().includes(word) ? 1 : 0) + times / (times + 3);
  });
  return scores.includes(0) ? 0 : scores.reduce((sum, score) => sum + score, 0);
}

function hitItem({ address, title, text }, [word]) {
  const from = text.lastIndexOf(" ", text.toLowerCase().indexOf(word) - EXCERPT_CHARACTERS / 3) + 1,
    excerpt = (from ? "… " : "") + text.slice(from, from + EXCERPT_CHARACTERS) + (from + EXCERPT_CHARACTERS < text.length ? "…" : "");
  return holding("li", "", linkTo(address, title), make("p", "", excerpt));
}

export function searchResults(sections, typed) {
  const words = typed.toLowerCase().split(/\s+/).filter(Boolean);
  const hits = sections
    .map((section) => ({ ...section, score: scoreOf(section, words) }))
    .filter(({ score }) => score > 0)
    .sort((a, b) => b.score - a.score);
  return [
    make("h1", "", "Search: " + typed),
    make("p", "count", count(hits.length, "section") + (hits.length > HITS_SHOWN ? `; these are the best ${HITS_SHOWN}` : "")),
    holding("ul", "hits", ...hits.slice(0, HITS_SHOWN).map((hit) => hitItem(hit, words))),
  ];
}
