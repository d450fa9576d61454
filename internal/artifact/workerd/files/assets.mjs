// @ts-check
// Serves static assets by the rules that Cloudflare documents.

/**
 * @typedef {object} Site is the content of site.json. Its patterns are regular expressions.
 * @property {Record<string, {digest: string, type?: string}>} files by path
 * @property {string} htmlHandling
 * @property {string} notFoundHandling
 * @property {string[]} workerFirst patterns of the paths that go to the Worker, even if they are assets
 * @property {string[]} assetsFirst patterns of the exceptions
 * @property {boolean} hasRoutes run_worker_first is a list
 * @property {boolean} navigationPrefersAssets
 * @property {string[]} encodings those that the Worker can decode
 * @property {{pattern: string, to: string, status: number}[]} redirects
 * @property {{pattern: string, set?: string[][], unset?: string[]}[]} headers
 *
 * @typedef {{fetch: (url: string) => Promise<Response>}} Files serves contents by digest
 *
 * @typedef {object} Match is what a request gets: a file, a redirect, or only a status.
 * @property {number} status
 * @property {string} [file]
 * @property {string} [location]
 */

/**
 * Applies convert to each segment of a path. A segment that is not valid UTF-8 stays as it is.
 * @param {string} path
 * @param {(segment: string) => string} convert
 */
function mapSegments(path, convert) {
  return path.split("/").map((segment) => {
    try {
      return convert(segment);
    } catch {
      return segment;
    }
  }).join("/");
}

/**
 * Replaces :splat and other placeholders with what a rule has captured.
 * @param {string} text
 * @param {RegExpExecArray} found
 */
function substitute(text, found) {
  return text.replace(/:([A-Za-z]\w*)/g, (all, name) => found.groups?.[name] ?? all);
}

/**
 * Returns the rules that match a URL, in order.
 * @template {{regexp: RegExp}} Rule
 * @param {Rule[]} rules
 * @param {URL} url
 */
function* matching(rules, url) {
  const subject = `https://${url.hostname}${url.pathname}`;
  for (const rule of rules) {
    const found = rule.regexp.exec(subject);
    if (found) yield { rule, found };
  }
}

/**
 * Returns the destination of a rule. What a visitor sends must not turn a path into another host, as //host would.
 * @param {string} to
 * @param {RegExpExecArray} found
 * @param {URL} url
 */
function destinationOf(to, found, url) {
  const target = substitute(to, found);
  const isPath = /^\/(?!\/)/.test(to);
  const destination = new URL(isPath ? target.replace(/^[/\\]+/, "/") : target, url);
  destination.search ||= url.search;
  if (isPath) destination.pathname = destination.pathname.replace(/\/+/g, "/");
  return destination;
}

export class Assets {
  /**
   * @param {Site} site
   * @param {Files} files
   */
  constructor(site, files) {
    this.site = site;
    this.files = files;
    this.workerFirst = site.workerFirst.map((pattern) => new RegExp(pattern));
    this.assetsFirst = site.assetsFirst.map((pattern) => new RegExp(pattern));
    this.redirects = site.redirects.map((rule) => ({ ...rule, regexp: new RegExp(rule.pattern) }));
    this.headers = site.headers.map((rule) => ({ ...rule, regexp: new RegExp(rule.pattern) }));
  }

  /**
   * Reports whether a request is for the assets, and not for the Worker.
   * @param {Request} request
   */
  claims(request) {
    const { pathname } = new URL(request.url);
    if (this.assetsFirst.some((route) => route.test(pathname))) return true;
    if (this.workerFirst.some((route) => route.test(pathname))) return false;
    const navigates = this.site.navigationPrefersAssets && request.headers.get("sec-fetch-mode") === "navigate";
    return this.match(request, this.site.hasRoutes || navigates) !== undefined;
  }

  /** @param {Request} request */
  async fetch(request) {
    const response = await this.respond(request, this.match(request, true) ?? { status: 404 });
    const replaced = new Set();
    for (const { rule, found } of matching(this.headers, new URL(request.url))) {
      for (const name of rule.unset ?? []) response.headers.delete(name);
      for (const [name, value] of rule.set ?? []) {
        // The first rule replaces a default, and later ones add to it.
        if (!replaced.has(name.toLowerCase())) response.headers.delete(name);
        replaced.add(name.toLowerCase());
        response.headers.append(name, substitute(value, found));
      }
    }
    if (response.status === 404) { // the next deployment may add the file
      response.headers.set("cache-control", "no-store");
      response.headers.delete("cdn-cache-control");
      response.headers.delete("cloudflare-cdn-cache-control");
    }
    return response;
  }

  /**
   * @param {Request} request
   * @param {Match} match
   */
  async respond(request, { status, file, location }) {
    if (!file) return new Response(null, { status, headers: location ? { location } : {} });
    const { digest, type } = this.site.files[file];
    const etag = `"${digest.slice(0, 32)}"`;
    const headers = new Headers({ etag });
    if (type) headers.set("content-type", type);
    if (!request.headers.has("authorization") && !request.headers.has("range")) {
      headers.set("cache-control", "public, max-age=0, must-revalidate");
    }
    if (request.headers.get("if-none-match")?.includes(etag)) return new Response(null, { status: 304, headers });
    const stored = await this.files.fetch(`http://files/${digest}`);
    if (!stored.ok) throw new Error(`read the asset ${file}: status ${stored.status}`);
    return new Response(stored.body, { status, headers });
  }

  /**
   * @param {Request} request
   * @param {boolean} fallsBack says whether not_found_handling applies
   * @returns {Match | undefined}
   */
  match(request, fallsBack) {
    const url = new URL(request.url);
    let { pathname } = url;
    const [redirect] = matching(this.redirects, url);
    if (redirect) {
      const destination = destinationOf(redirect.rule.to, redirect.found, url);
      const isLocal = destination.origin === url.origin;
      const location = destination.href.slice(isLocal ? url.origin.length : 0);
      if (redirect.rule.status !== 200) return { status: redirect.rule.status, location };
      pathname = destination.pathname;
    }
    const path = mapSegments(pathname, decodeURIComponent).replace(/\/+/g, "/");
    const match = this.find(path) ?? (fallsBack ? this.fallback(path) : undefined);
    if (!match) return redirect && { status: 404 };
    if (request.method !== "GET" && request.method !== "HEAD") return { status: 405 };
    const canonical = mapSegments(match.location ?? path, encodeURIComponent);
    return canonical === pathname ? match : { status: 307, location: canonical + url.search };
  }

  /** @param {string} file */
  has(file) {
    return Object.hasOwn(this.site.files, file);
  }

  /**
   * Finds the file at a path. A page such as /a.html or /a/index.html has one canonical path, and its other spellings
   * redirect to that.
   * @param {string} path
   * @returns {Match | undefined}
   */
  find(path) {
    const exact = this.has(path) ? { status: 200, file: path } : undefined;
    if (this.site.htmlHandling === "none" || (exact && !path.endsWith(".html"))) return exact;
    const stem = path.replace(/\/index\.html$|\/index$|\.html$|\/$/, "");
    const pages = [`${stem}.html`, `${stem}/index.html`].filter((page) => this.has(page));
    // Both pages can want the same canonical path. The other one is then served only by the name of its file.
    if (this.site.htmlHandling === "force-trailing-slash") pages.reverse();
    const ownerOf = (/** @type {string} */ canonical) => pages.find((page) => this.canonical(page) === canonical);
    const owner = ownerOf(path);
    if (owner) return { status: 200, file: owner };
    const page = exact?.file ?? pages.find((page) => page === `${path}.html`) ?? pages[0];
    if (!page) return undefined;
    const location = this.canonical(page);
    const isTaken = this.has(location) || ownerOf(location) !== page;
    return isTaken && exact ? exact : { status: 307, location };
  }

  /** @param {string} page */
  canonical(page) {
    const stem = page.replace(/\/index\.html$|\.html$/, "");
    switch (this.site.htmlHandling) {
      case "force-trailing-slash":
        return `${stem}/`;
      case "drop-trailing-slash":
        return stem || "/";
      default:
        return page.endsWith("/index.html") ? `${stem}/` : stem;
    }
  }

  /**
   * Applies not_found_handling.
   * @param {string} path
   * @returns {Match | undefined}
   */
  fallback(path) {
    if (this.site.notFoundHandling === "single-page-application" && this.has("/index.html")) {
      return { status: 200, file: "/index.html" };
    }
    let directory = this.site.notFoundHandling === "404-page" ? path : "";
    while (directory !== "") {
      directory = directory.slice(0, directory.lastIndexOf("/"));
      if (this.has(`${directory}/404.html`)) return { status: 404, file: `${directory}/404.html` };
    }
    return undefined;
  }
}
