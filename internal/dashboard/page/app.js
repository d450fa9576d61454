// Opens the view that the address names after "#": "#call?id=01k9&zone=edge" is call.js with these parameters.
import {findKey} from "./key.js";
import {api, currentView, dismiss, el, link} from "./lib.js";

// The views in the order of the navigation. Those without a name are reached by links.
const views = {
  overview: "Overview",
  calls: "Calls",
  queue: "Queue",
  function: "Functions",
  schedules: "Schedules",
  sources: "Sources",
  nodes: "Nodes",
  tenants: "Tenants",
  llm: "Models",
  timeline: "Timeline",
  call: "",
  node: "",
  trial: "",
};
const sections = {call: "calls", node: "nodes", trial: "nodes"};

const root = document.getElementById("view");
let close = () => {};
let latest = 0;
const cluster = document.getElementById("cluster");

/** Says which cluster this is, for those who look at several. */
async function nameCluster() {
  const servers = await api("");
  cluster.title = servers.join("\n");
  cluster.textContent = new URL(servers[0]).host;
}

/** Shows the link to the models once there is a server, or a model that the tenant can call. */
async function offerModels() {
  const a = document.querySelector('#nav a[href="#llm"]');
  if (!a.hidden) return;
  const found = await api("/llm").then(view => view.servers, () => api("/models").then(list => list.data, () => []));
  if (found?.length || a.hasAttribute("aria-current")) a.hidden = false;
}

async function show() {
  const [name, parameters] = currentView();
  const view = Object.hasOwn(views, name) ? name : "overview";
  const turn = ++latest;
  close();
  close = () => {};
  dismiss();
  document.querySelector("dialog")?.close();
  for (const a of document.querySelectorAll("#nav a")) {
    if (a.hash === link(sections[view] ?? view)) a.setAttribute("aria-current", "page");
    else a.removeAttribute("aria-current");
  }
  root.replaceChildren(el("p", {class: "quiet"}, "Loading …"));
  try {
    const module = await import(`./${view}.js`);
    if (turn !== latest) return; // another view has been opened meanwhile
    document.title = [module.title, cluster.textContent, "Rubato"].filter(Boolean).join(" · ");
    root.replaceChildren();
    close = module.open(root, parameters) ?? close;
  } catch (error) {
    if (turn !== latest) return;
    root.replaceChildren(el("p", {class: "notice error"}, `Cannot load this view: ${error.message}`));
  }
}

document.getElementById("nav").append(
  ...Object.entries(views).filter(([, name]) => name)
    .map(([view, name]) => el("a", {href: link(view), hidden: view === "llm"}, name)));

document.querySelector(".skip").addEventListener("click", event => {
  event.preventDefault(); // the address names the view
  root.focus();
});

async function start() {
  if (await findKey()) {
    if (!cluster.textContent) await nameCluster().catch(() => {}); // the view says what is wrong
    show();
    offerModels();
    return;
  }
  root.replaceChildren(el("div", {class: "card"},
    el("h1", {}, "Access key required"),
    el("p", {}, "Open the full URL that ", el("code", {}, "rubato dashboard"), " or ", el("code", {}, "rubato up"),
      " printed. It ends with ", el("code", {}, "#key=…"), ".")));
}

addEventListener("hashchange", start);
start();
