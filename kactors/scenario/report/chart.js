"use strict";
/* The chart of a run: a cursor with a readout, zoom, and search.
   Reports contain this file; the page of `kactors play` loads it.

   followChart({scroller, told, events, logs, find, zoom, pick}):
     scroller  holds <main> with the rows, which may be replaced at any time
     told      shows the instant under the pointer
     events    a list whose items have data-x, the place of their time from 0 to 1
     logs      another such list, which a click on the chart scrolls to that time
     find      an input: rows and events without its text fade
     zoom      a group of buttons with data-zoom: in, out, whole
     pick      called with the seconds at which somebody double-clicks */
function followChart({ scroller, told, events, logs, find, zoom, pick }) {
  const cursor = document.createElement("div");
  cursor.id = "cursor";
  const lists = [events, logs].filter(Boolean);
  let factor = 1;
  let pairs = null, from = null;

  const overlay = () => scroller.querySelector(".overlay");
  const data = () => {
    const source = document.getElementById("data");
    if (source && source !== from) { from = source; pairs = JSON.parse(source.textContent); }
    return pairs || [];
  };

  function show(place) {
    const over = overlay();
    if (!over || place < 0 || place > 1) return;
    const found = data().find((each) => each[0] >= place) || data()[data().length - 1];
    if (found && told) told.textContent = found[1];
    if (cursor.parentElement !== over) over.append(cursor);
    cursor.style.display = "block";
    cursor.style.left = 100 * place + "%";
  }

  const placeOf = (event) => {
    const box = overlay().getBoundingClientRect();
    return (event.clientX - box.left) / box.width;
  };

  function magnify(next, x) {
    const main = scroller.querySelector("main"), over = overlay();
    if (!main || !over) return;
    const before = over.getBoundingClientRect(), names = main.clientWidth - over.clientWidth;
    const middle = x ?? scroller.getBoundingClientRect().left + scroller.clientWidth / 2;
    const place = (middle - before.left) / before.width;
    factor = Math.min(Math.max(next, 1), 64);
    const width = names + (scroller.clientWidth - names) * factor;
    main.style.width = factor === 1 ? "" : `${width}px`;
    const after = over.getBoundingClientRect();
    scroller.scrollLeft += after.left + place * after.width - middle;
  }

  function search() {
    const wanted = (find?.value || "").trim().toLowerCase();
    const fits = (each) => !wanted || each.textContent.toLowerCase().includes(wanted);
    for (const row of scroller.querySelectorAll(".row")) row.classList.toggle("dim", !fits(row));
    for (const list of lists) for (const item of list.children) item.hidden = !fits(item);
  }

  scroller.addEventListener("pointermove", (event) => overlay() && show(placeOf(event)));
  scroller.addEventListener("wheel", (event) => {
    if (!event.ctrlKey && !event.metaKey) return;
    event.preventDefault();
    magnify(factor * (event.deltaY < 0 ? 1.25 : 0.8), event.clientX);
  }, { passive: false });
  scroller.addEventListener("keydown", (event) => {
    const next = { "+": factor * 1.5, "=": factor * 1.5, "-": factor / 1.5, 0: 1 }[event.key];
    if (next && !event.ctrlKey && !event.metaKey) { magnify(next); event.preventDefault(); }
  });
  scroller.addEventListener("dblclick", (event) => {
    const { begin, end } = overlay()?.dataset || {};
    if (pick && begin) pick(Number(begin) + placeOf(event) * (Number(end) - Number(begin)));
  });
  for (const list of lists) list.addEventListener("pointerover", (event) => {
    const item = event.target.closest("li[data-x]");
    if (item) show(Number(item.dataset.x));
  });
  scroller.addEventListener("click", (event) => {
    if (!logs || !overlay()) return;
    const place = placeOf(event);
    const line = [...logs.children].find((item) => !item.hidden && Number(item.dataset.x) >= place);
    logs.scrollTop = line ? line.offsetTop - logs.offsetTop : logs.scrollHeight;
  });
  events?.addEventListener("click", (event) => {
    const item = event.target.closest("li[data-x]"), over = overlay();
    if (!item || !over) return;
    const box = over.getBoundingClientRect(), half = scroller.clientWidth / 2;
    const at = box.left + Number(item.dataset.x) * box.width;
    scroller.scrollBy({ left: at - scroller.getBoundingClientRect().left - half });
  });
  find?.addEventListener("input", search);
  zoom?.addEventListener("click", (event) => {
    const how = event.target.dataset.zoom;
    if (how) magnify({ in: factor * 1.5, out: factor / 1.5, whole: 1 }[how]);
  });
  return { search, magnify, again: () => { magnify(factor); search(); } };
}
