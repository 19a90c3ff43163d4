// Fills and sorts the tables of the console.
import { $ } from "./page.js";
import { redraw } from "./redraw.js";

// On a narrow screen each cell stands below the name of its column. A row without a key is known by its first cell.
export function fillTable(id, rows) {
  const names = [...$(id).tHead.rows[0].cells].map((cell) => cell.textContent);
  for (const row of rows) {
    row.dataset.key ??= row.cells[0].textContent;
    for (const cell of row.cells) cell.dataset.name = names[cell.cellIndex];
  }
  redraw($(id).tBodies[0], ...rows);
}

// Shows by which column a table is sorted. `direction` is 1 for ascending and -1 for descending.
export function markSorting(id, [column, direction]) {
  for (const head of $(id).querySelectorAll("th[data-sort]"))
    head.ariaSort = head.dataset.sort === column ? (direction > 0 ? "ascending" : "descending") : null;
}

// A click on a heading sorts by its column, or reverses the order. It sets `table.sort` and calls `show`.
export function sortOnClick(id, table, descendingFirst, show) {
  for (const head of $(id).querySelectorAll("th[data-sort]")) {
    head.addEventListener("click", () => {
      const column = head.dataset.sort;
      table.sort = [column, table.sort[0] === column ? -table.sort[1] : descendingFirst.includes(column) ? -1 : 1];
      show();
    });
  }
}
