// The menu of a table row. The page has one menu outside of all tables, which would clip it.
import { $, action } from "./page.js";

const GAP_PX = 4;
const menu = $("menu");
const items = () => [...menu.children].filter((item) => item.checkVisibility());
let opener = null;

function closeMenu() {
  if (!menu.matches(":popover-open")) return;
  menu.hidePopover();
  opener.focus({ preventScroll: true });
}

// The menu opens below its button, or above it if the window ends first.
function openMenu(button, actions) {
  for (const item of actions) item.role = "menuitem";
  menu.replaceChildren(...actions);
  menu.ariaLabel = button.ariaLabel;
  opener = button;
  menu.showPopover();
  const box = button.getBoundingClientRect(),
    fitsBelow = box.bottom + GAP_PX + menu.offsetHeight <= innerHeight;
  menu.style.top = scrollY + (fitsBelow ? box.bottom + GAP_PX : box.top - GAP_PX - menu.offsetHeight) + "px";
  menu.style.left = scrollX + Math.max(box.right - menu.offsetWidth, Math.min(box.left, 4 * GAP_PX)) + "px";
  items()[0].focus({ preventScroll: true });
}

// `makeActions` returns the buttons of the menu. It runs when the menu opens.
export function menuButton(label, makeActions) {
  const button = action("Actions", label, (event) => openMenu(event.currentTarget, makeActions()));
  button.classList.add("opens-menu");
  button.ariaHasPopup = "menu";
  return button;
}

// The menu closes before an item acts, so that a dialog returns the focus to the row.
menu.addEventListener("click", closeMenu, { capture: true });
menu.addEventListener("keydown", (event) => {
  const at = items().indexOf(document.activeElement),
    next = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: -1 }[event.key];
  if (event.key === "Escape" || event.key === "Tab") closeMenu();
  if (next === undefined) return;
  event.preventDefault();
  items()
    .at(next % items().length)
    .focus();
});
for (const change of ["hashchange", "resize"]) window.addEventListener(change, closeMenu);
