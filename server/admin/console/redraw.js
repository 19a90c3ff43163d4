// Brings a part of the page up to date by changing only what differs. Replacing it would take the focus, the selection
// and the tooltip from the user, and a click would be lost if its element went between the press and the release.
//
// The new elements may be discarded, so their handlers must be `onclick` properties that do not refer to them.

let pressed = null; // The element on which a button of the pointer is down.
const postponed = new Map();

// An element is reused only for the same subject. Otherwise the focused button could come to act on another row.
const subjectOf = (node) => `${node.nodeName} ${node.dataset?.key ?? node.ariaLabel ?? node.href ?? ""}`;

function update(old, fresh) {
  if (!(old instanceof Element)) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return old;
  }
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) === value) continue;
    if (name === "style") old.style.cssText = value; // The page's policy forbids setting that attribute.
    else old.setAttribute(name, value);
  }
  old.onclick = fresh.onclick;
  updateChildren(old, [...fresh.childNodes]);
  return old;
}

function updateChildren(parent, wanted) {
  const unused = Map.groupBy(parent.childNodes, subjectOf);
  const nodes = wanted.map((fresh) => {
    const old = unused.get(subjectOf(fresh))?.shift();
    return old ? update(old, fresh) : fresh;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

// Has the result of `parent.replaceChildren(...children)`. During a press it waits, so that no row moves away under the pointer.
export function redraw(parent, ...children) {
  postponed.delete(parent);
  if (parent.contains(pressed)) return void postponed.set(parent, children);
  const focused = document.activeElement;
  updateChildren(
    parent,
    children.map((child) => (child instanceof Node ? child : new Text(child))),
  );
  // An element loses the focus when its row changes places.
  if (focused !== document.activeElement && focused?.isConnected) focused.focus({ preventScroll: true });
}

export function keyed(key, element) {
  element.dataset.key = key;
  return element;
}

// The click follows the release, and has to find the page unchanged.
function release() {
  pressed = null;
  setTimeout(() => {
    for (const [parent, children] of [...postponed]) redraw(parent, ...children);
  });
}

addEventListener("pointerdown", (event) => (pressed = event.target), { capture: true });
for (const end of ["pointerup", "pointercancel", "contextmenu"]) addEventListener(end, release, { capture: true });
addEventListener("blur", release);
