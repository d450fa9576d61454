// @ts-check
// Matches paths against the route templates of ASP.NET, which Azure Functions uses. It accepts the same templates as
// azureroute.go does for custom handlers, whose routes are known before they run.

/** A parameter: {name}, {*name}, {name:int}, {name?} or {name=default}. */
const PARAMETER = /\{(\*{0,2})([A-Za-z_]\w*)(?::([^{}=?]+))?(\?|=[^{}]*)?\}/g;
const INTEGER = "-?[0-9]+";
const NUMBER = "-?[0-9]+(?:\\.[0-9]+)?";
const CONSTRAINTS = new Map(Object.entries({
  "": "[^/]+", required: "[^/]+", alpha: "[a-z]+", bool: "true|false", int: INTEGER, long: INTEGER,
  decimal: NUMBER, double: NUMBER, float: NUMBER, guid: "[0-9a-f]{8}(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}",
}));

/**
 * Decodes a path as ASP.NET does: an encoded slash stays encoded, and so does what is not valid UTF-8.
 * @param {string} path
 */
function decode(path) {
  return path.replace(/(?:%(?!2f)[0-9a-f]{2})+/gi, (encoded) => {
    try {
      return decodeURIComponent(encoded);
    } catch {
      return encoded;
    }
  });
}

export class Route {
  /**
   * @param {string} template
   * @param {string[]} [methods] all, if there are none
   */
  constructor(template, methods = []) {
    this.template = template;
    this.methods = methods.map((method) => method.toUpperCase());
    /** @type {Record<string, string>} */
    this.defaults = {};
    /** Routes are tried in this order: literal segments, parameters with a constraint, others, and catch-all ones. */
    this.order = "";
    const segments = template.split("/").filter((segment) => segment !== "");
    this.pattern = new RegExp(`^${segments.map((segment) => this.addSegment(segment)).join("")}/?$`, "is");
  }

  /**
   * Returns the pattern of a segment.
   * @param {string} segment
   */
  addSegment(segment) {
    let pattern = "/";
    let rank = 0;
    let isOptional = false;
    let position = 0;
    for (const found of segment.matchAll(PARAMETER)) {
      const [all, catchAll, name, constraint = "", suffix = ""] = found;
      const value = CONSTRAINTS.get(constraint.toLowerCase());
      if (!value) {
        throw new Error(`route ${this.template}: the constraint ${constraint} is not supported: check the value in ` +
          "the handler");
      }
      if (suffix.startsWith("=")) this.defaults[name] = suffix.slice(1);
      pattern += `${this.literal(segment.slice(position, found.index))}(?<${name}>${catchAll ? ".*" : value})`;
      position = found.index + all.length;
      isOptional = all === segment && catchAll + suffix !== "";
      rank = constraint ? 1 : 2;
      if (catchAll) rank = 3;
    }
    pattern += this.literal(segment.slice(position));
    this.order += rank;
    return isOptional ? `(?:${pattern})?` : pattern;
  }

  /** @param {string} text */
  literal(text) {
    if (/[{}]/.test(text)) {
      throw new Error(`route ${this.template}: want parameters such as {id}, {id:int?} or {*rest}`);
    }
    return text.replace(/[$()*+.?[\\\]^|]/g, "\\$&");
  }

  /**
   * Returns the parameters of a request, or undefined if it does not match.
   * @param {string} method
   * @param {string} path
   */
  match(method, path) {
    if (this.methods.length > 0 && !this.methods.includes(method)) return undefined;
    const found = this.pattern.exec(decode(path));
    if (!found) return undefined;
    const given = Object.entries(found.groups ?? {}).filter(([, value]) => value);
    return { ...this.defaults, ...Object.fromEntries(given) };
  }
}
