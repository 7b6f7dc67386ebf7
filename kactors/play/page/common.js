// What all parts of the page use: elements, questions to the cluster, notices.

export const get = (name) => document.getElementById(name);

export function element(name, text = "", more = {}) {
  const made = Object.assign(document.createElement(name), more);
  made.textContent = text;  // never markup: texts are users'
  return made;
}

export async function ask(name, args = {}) {
  try {
    const sent = await fetch(`ask/${name}`, { method: "POST", body: JSON.stringify(args) });
    const answer = await sent.json();
    if (answer.error) throw new Error(answer.error);
    return answer.value;
  } catch (problem) {
    if (!["incident", "chart", "points"].includes(name)) say(problem.message, "bad", 8000);
    throw problem;
  }
}

export function clock(seconds) {
  if (seconds < 0) return "start";  // before the cluster was ready
  const whole = Math.floor(seconds);
  const two = (value) => String(value).padStart(2, "0");
  return `${Math.floor(whole / 3600)}:${two(Math.floor(whole / 60) % 60)}:${two(whole % 60)}`;
}

export function say(text, look = "", milliseconds = 0, id = "") {
  const known = id && get(id), notice = known || document.createElement("div");
  notice.className = `notice ${look}`;
  notice.textContent = text;
  if (id) notice.id = id;
  if (!known) get("notices").append(notice);
  if (milliseconds) setTimeout(() => notice.remove(), milliseconds);
  return notice;
}

/** The cluster's clock shows an instant of its wall clock as seconds since it was ready. */
export const wall = { zero: 0 };
const BEGINNING = Date.UTC(2026, 0, 1) / 1000;
export const clockOf = (time) => time ? clock(Date.parse(time) / 1000 - BEGINNING - wall.zero) : "";
