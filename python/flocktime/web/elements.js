// Creates and updates elements. Names and events come from the network: set them as text, never as HTML.

export function svg(name, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children);
  return made;
}

export function html(name, properties, ...children) {
  const made = Object.assign(document.createElement(name), properties);
  made.append(...children);
  return made;
}

/** A text that may break before the port of an address, and not within it. */
const breakable = (text) => text.split(/(?=:\d{3,5}(?![\d:]))/).flatMap((part, i) => (i ? [html("wbr"), part] : [part]));

/** Set a text, of which the second part is emphasised. An unchanged one stays: it may be selected, or be read out again. */
export function say(target, before, name = "", after = "") {
  if (target.textContent !== before + name + after) {
    target.replaceChildren(...breakable(before), ...(name ? [html("b", {}, ...breakable(name))] : []), after);
  }
}

/** Whether the user has selected text in this element, or holds the mouse button to do so. A redraw would end the selection. */
export function isSelected(element) {
  const selection = getSelection();
  return element.matches(":active") || (!selection.isCollapsed && selection.containsNode(element, true));
}

/** Replace the children of an element. Those that remain are not moved, so they keep their focus and scroll position. */
export function arrange(parent, children) {
  for (const child of [...parent.children]) if (!children.includes(child)) child.remove();
  children.forEach((child, i) => {
    if (parent.children[i] !== child) parent.insertBefore(child, parent.children[i] ?? null);
  });
}
