// The lists beside the map, and the details of an object.
import { ask, clock, clockOf, element } from "./common.js";

const SIMULATED_TABS = ["Messages", "Requests"], TABS = ["Events", "Objects", "Changes", ...SIMULATED_TABS];
const REFRESH_MS = 1500;

function item(time, text, small = "", look = "", open = null) {
  const made = element(open ? "button" : "div", "", { className: `item ${look}` });
  const words = element("span", text);
  if (small) words.append(element("small", small));
  made.append(element("time", time), words);
  if (open) made.onclick = open;
  return made;
}

export class Panels {
  constructor(tabs, search, list) {
    Object.assign(this, { tabs, search, list, current: "Events", opened: null, kind: "pods", ends: ["", ""] });
    for (const name of TABS) {
      const tab = element("button", name, { role: "tab" });
      tab.onclick = () => this.show(name);
      tabs.append(tab);
    }
    search.oninput = () => this.refresh();
    this.show("Events");
    setInterval(() => {
      const busy = document.visibilityState !== "visible" || list.matches(":hover") && this.opened;
      if (!busy && !list.contains(document.activeElement)) this.refresh();
    }, REFRESH_MS);
  }

  show(name) {
    this.current = name;
    this.opened = null;
    for (const tab of this.tabs.children) tab.setAttribute("aria-selected", tab.textContent === name);
    this.refresh();
  }

  reset(live) {
    this.live = live;
    for (const tab of this.tabs.children) tab.hidden = live && SIMULATED_TABS.includes(tab.textContent);
    this.refresh();
  }

  close() { if (this.opened) this.show(this.current); }

  messages(ends) { this.ends = ends; this.show("Messages"); }

  open(kind, key) {
    const [namespace, name] = key.split("/");
    this.opened = { kind, namespace, name };
    this.refresh();
  }

  async refresh() {
    const asked = this.asked = {};
    const rows = await (this.opened ? this.detail() : this[this.current]()).catch(() => null);
    if (asked !== this.asked || !rows) return;
    const place = this.list.scrollTop;
    this.list.replaceChildren(...(rows.length ? rows : [element("p", "Nothing yet.", { className: "soft" })]));
    this.list.scrollTop = place;
  }

  wanted() { return this.search.value.trim().toLowerCase(); }

  fitting(rows, text) {
    const wanted = this.wanted();
    return rows.filter((each) => text(each).toLowerCase().includes(wanted));
  }

  // -- the lists -----------------------------------------------------------------------

  async Events() {
    const rows = await ask("events", { search: this.wanted() });
    return rows.reverse().map((each) => {
      const [kind, key] = each.about.split(" ");
      const many = each.count > 1 ? ` (${each.count} times)` : "";
      return item(clockOf(each.at), `${each.reason}: ${each.text}${many}`, each.about,
        each.type === "Warning" ? "warning" : "", key ? () => this.open(`${kind.toLowerCase()}s`, key) : null);
    });
  }

  async Objects() {
    const found = await ask("objects", { kind: this.kind, search: this.wanted() });
    const choice = element("select", "", { ariaLabel: "Kind" });
    for (const kind of new Set([...found.kinds, this.kind])) choice.add(new Option(kind, kind));
    choice.value = this.kind;
    choice.onchange = () => { this.kind = choice.value; choice.blur(); this.refresh(); };
    const rows = found.rows.map(([namespace, name, state]) =>
      item("", name, [namespace, state].filter(Boolean).join(" · "), /Pending|Failed/.test(state) ? "wrong" : "",
        () => this.open(this.kind, `${namespace}/${name}`)));
    const head = element("p", ` ${found.total} in all`, { className: "soft" });
    head.prepend(choice);
    return [head, ...rows];
  }

  async Changes() {
    const rows = await ask("history");
    return this.fitting(rows, JSON.stringify).map((each) => this.change(each, true));
  }

  change(each, named) {
    const name = `${each.resource} ${each.namespace ? `${each.namespace}/` : ""}${each.name}`;
    const by = each.who ? ` by ${each.who}` : "";
    return item(clock(each.at_s), `${named ? `${name} ` : ""}${each.what}${by}`, each.paths.join("\n"), "",
      named ? () => this.open(each.resource, `${each.namespace}/${each.name}`) : null);
  }

  async Messages() {
    const [host, other] = this.ends;
    const rows = await ask("messages", { host, other });
    const whose = element("p", host ? `Messages of ${[host, other].filter(Boolean).join(" and ")} ` : "Between hosts ",
      { className: "soft" });
    if (host) {
      const all = element("button", "Show all");
      all.onclick = () => this.messages(["", ""]);
      whose.append(all);
    }
    return [whose, ...this.fitting(rows, JSON.stringify).map((each) =>
      item(`${(each.at_ns / 1e9 % 60).toFixed(3)}`, each.text, `${each.source} → ${each.target}`))];
  }

  async Requests() {
    const rows = await ask("requests");
    return this.fitting(rows, JSON.stringify).map((each) =>
      item(clock(each.at_s), each.request, `${each.status} · ${each.who}`,
        each.status >= 400 ? "wrong" : "good"));
  }

  // -- one object ----------------------------------------------------------------------

  async detail() {
    const { kind, namespace, name } = this.opened;
    const found = await ask("object", { kind, namespace, name });
    const made = element("div", "", { className: "detail" });
    const leave = element("button", "‹ Back");
    leave.onclick = () => this.close();
    made.append(leave, element("h2", name), element("p", `${kind} · ${namespace} · ${found.state}`, { className: "soft" }));
    if (kind === "pods") await this.why(made, name, namespace);
    if (kind === "pods" && found.state !== "deleted" && !this.live) {
      const logs = element("details"), text = element("pre");
      logs.append(element("summary", "Logs"), text);
      logs.ontoggle = async () => {
        if (logs.open) text.textContent = await ask("logs", { namespace, name }).catch((problem) => problem.message);
      };
      made.append(logs);
    }
    made.append(element("h3", "Who changed it"));
    made.append(...found.history.map((each) => this.change(each, false)));
    if (found.events.length) made.append(element("h3", "Events"));
    made.append(...found.events.reverse().map((each) => item(clockOf(each.at), `${each.reason}: ${each.text}`)));
    if (found.yaml) {
      const yaml = element("details");
      yaml.append(element("summary", "YAML"), element("pre", found.yaml));
      made.append(yaml);
    }
    return [made];
  }

  async why(made, name, namespace) {
    const answer = await ask("why", { name, namespace }).catch(() => null);
    if (!answer) return;
    const told = answer.pods.filter((each) => !each.fine);
    if (told.length || answer.conclusion) made.append(element("h3", "Why"));
    for (const each of told) {
      made.append(element("p", each.text, { className: "said" }));
      made.append(...each.causes.map((cause) => item(cause.at_s === null ? "" : clock(cause.at_s), cause.text)));
      if (each.remedy) made.append(element("p", `To do: ${each.remedy}`));
    }
    if (!answer.conclusion) return;
    made.append(element("p", answer.conclusion, { className: "soft" }));
    const nodes = element("details");
    nodes.append(element("summary", `The scheduler's answer for ${answer.rows.length} nodes`));
    nodes.append(...answer.rows.map((each) => item(each.node, each.reason || `score ${each.total}`, each.refused_by || "",
      each.reason ? "wrong" : "good")));
    made.append(nodes);
  }
}
