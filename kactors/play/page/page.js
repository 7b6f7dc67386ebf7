// Connects the page: time and its controls, notices, the map, the lists and the timeline.
import { ClusterMap } from "./map.js";
import { ask, clock, get, say, wall } from "./common.js";
import { openMenu } from "./menu.js";
import { Panels } from "./panels.js";

// -- notices ---------------------------------------------------------------------------

const now = { now_s: 0, speed: 1, stopped: false, violations: [], ended: "" };
let incident = null, first = 0, live = false;

function notices() {
  const problem = now.ended ? `The simulation has ended: ${now.ended}. Go back in time to continue.`
    : (now.violations || []).slice(-1)[0];
  if (problem) say(problem, "bad", 0, "problem"); else get("problem")?.remove();
}

async function rehearse() {
  setTimeout(rehearse, 2000);
  if (!now.incident) { get("incident")?.remove(); return; }
  incident = await ask("incident").catch(() => null);
  if (!incident) return;
  const lines = [incident.symptom, `Users have felt it for ${incident.felt_s} s.`];
  if (incident.cause) {
    lines.unshift(incident.mended ? "Mended." : "Given up.");
    lines.push(incident.cause, `Fastest remedy: ${incident.remedy}`);
  }
  const notice = say(lines.join(" "), incident.mended ? "done" : "", 0, "incident");
  if (!incident.cause) {
    const tell = document.createElement("button");
    tell.textContent = "Tell me";
    tell.onclick = async () => {
      const told = await ask("incident", { give_up: true });
      say(`${told.cause} Fastest remedy: ${told.remedy}`, "", 0, "told");
    };
    notice.append(" ", tell);
  }
}

// -- parts -----------------------------------------------------------------------------

const map = new ClusterMap(get("map"), get("tip"), get("keys"), (what, x, y) => {
  if (what.pod) panels.open("pods", what.pod); else openMenu(get("menu"), what, x, y, map, panels, live);
});
const panels = new Panels(get("tabs"), get("search"), get("list"));
const chart = followChart({
  scroller: get("scroll"), told: get("readout"), find: get("find"), zoom: get("zoom"),
  pick: (seconds) => back(seconds),
});
let drawn = -1;

async function timeline() {
  const seen = Math.floor(now.now_s);
  if (document.visibilityState === "visible" && seen !== drawn && !live) {
    const markup = await ask("chart").catch(() => "");  // made by the report's code, text escaped
    if (markup) { get("chart").innerHTML = markup; drawn = seen; chart.again(); }
  }
  setTimeout(timeline, 2000);
}

// -- time ------------------------------------------------------------------------------

function tell() {
  get("clock").textContent = clock(now.now_s);
  const idle = now.speed === 0, reached = now.reached ? `, runs ${now.reached}x` : "";
  get("pace").textContent = now.stopped ? "stopped" : (idle ? "idle" : `${now.speed}x`)
    + (idle || Math.abs(now.reached - now.speed) > now.speed * 0.2 ? reached : "");
  get("toggle").textContent = now.stopped ? "Go" : "Stop";
  const past = get("past"), speed = get("speed");
  past.max = Math.floor(now.now_s); past.min = Math.ceil(first);
  if (!past.held) { past.value = past.max; get("then").textContent = ""; }
  if (document.activeElement !== speed) {
    if (![...speed.options].some((each) => Number(each.value) === now.speed)) {
      speed.add(new Option(`${now.speed}x`, now.speed));
    }
    speed.value = String(now.speed);
  }
}

async function back(seconds) {
  const note = say(`Going back to ${clock(seconds)} ...`);
  await ask("back", { to_s: seconds }).catch(() => {});
  note.remove();
  drawn = -1;
}

async function order(name, args) {
  Object.assign(now, await ask(name, args).catch(() => ({})));
  tell();
}

const toggle = () => order(now.stopped ? "go" : "stop");
const step = async () => {
  await order("step");
  panels.show("Changes");
};
get("toggle").onclick = toggle;
get("step").onclick = step;
get("speed").onchange = (event) => order("speed", { speed: Number(event.target.value) });
for (const button of document.querySelectorAll("[data-forward]")) {
  button.onclick = () => order("forward", { seconds: Number(button.dataset.forward) });
}
get("past").oninput = (event) => {
  event.target.held = true;
  get("then").textContent = clock(Number(event.target.value));
};
get("past").onchange = async (event) => {
  await back(Number(event.target.value));
  event.target.held = false;
};

// -- look and keys ---------------------------------------------------------------------

function theme(next) {
  const dark = matchMedia("(prefers-color-scheme: dark)").matches;
  const chosen = next || localStorage.theme;
  if (chosen) document.documentElement.dataset.theme = localStorage.theme = chosen;
  map.theme();
  return chosen || (dark ? "dark" : "light");
}
const turn = () => theme(theme() === "dark" ? "light" : "dark");
get("theme").onclick = turn;
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => map.theme());
theme();

addEventListener("keydown", (event) => {
  if (event.key === "Escape") { get("menu").hidden = true; panels.close(); return; }
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target.closest("input, select, textarea, button, a")) return;
  const does = {
    " ": toggle, ".": step, t: turn, T: turn, "/": () => get("search").focus(),
    ">": () => order("forward", { seconds: 60 }), "<": () => back(now.now_s - 10),
  }[event.key];
  if (does) { does(); event.preventDefault(); }
});

// -- what comes in ---------------------------------------------------------------------

function take(event) {
  const picture = JSON.parse(event.data);
  Object.assign(now, picture);
  wall.zero = now.zero_s || 0;
  if (event.type === "whole") {
    live = Boolean(picture.live);
    for (const name of ["controls", "rewind", "timeline", "pace"]) get(name).hidden = live;
    get("scenario").textContent = picture.scenario;
    document.title = `${picture.scenario} - kactors play`;
    map.whole(picture);
    panels.reset(live);
  } else map.change(picture);
  tell(); notices();
}

const source = new EventSource("changes");
source.addEventListener("whole", take);
source.addEventListener("change", take);
source.addEventListener("failed", (event) => say(JSON.parse(event.data).text, "bad", 0, "failed"));
source.onopen = () => { get("gone")?.remove(); get("failed")?.remove(); };
source.onerror = () => say("The cluster has ended, or cannot be reached.", "bad", 0, "gone");
ask("points").then((points) => { first = Math.min(...points.map((each) => each[0]), 1e9) % 1e9; }).catch(() => {});
rehearse();
timeline();
