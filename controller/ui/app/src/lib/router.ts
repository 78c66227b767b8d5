// Client-side routing. Pages have real URLs under /ui/, so links, the back button and reloads work.
// Use plain <a href> elements: listen() intercepts their clicks.
import { useLayoutEffect, useState } from "preact/hooks";

const base = "/ui";

/** Builds a page URL, escaping each part. Example: url("tables", name, "segments"). */
export function url(...parts: (string | number)[]): string {
  return [base, ...parts.map((p) => encodeURIComponent(p))].join("/") + (parts.length === 0 ? "/" : "");
}

export interface RouteLocation {
  /** The parts of the path below /ui/, decoded. */
  parts: string[];
  query: URLSearchParams;
}

export function parseLocation(at: { pathname: string; search: string }): RouteLocation {
  const path = at.pathname.startsWith(base) ? at.pathname.slice(base.length) : at.pathname;
  return { parts: path.split("/").filter(Boolean).map(decoded), query: new URLSearchParams(at.search) };
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part; // malformed percent-encoding
  }
}

const changeEvent = "alluvium:place";

export function navigate(to: string, options: { replace?: boolean } = {}) {
  if (options.replace) history.replaceState(null, "", to);
  else history.pushState(null, "", to);
  dispatchEvent(new Event(changeEvent));
  if (!options.replace) scrollTo(0, 0);
}

/** Sets a query parameter of the current URL without adding a history entry. */
export function setQuery(name: string, value: string) {
  const at = new URL(location.href);
  if (value) at.searchParams.set(name, value);
  else at.searchParams.delete(name);
  navigate(at.pathname + at.search, { replace: true });
}

export function useLocation(): RouteLocation {
  const [now, set] = useState(() => parseLocation(location));
  // Subscribe before the first frame, so that no navigation is missed.
  useLayoutEffect(() => {
    const on = () => set(parseLocation(location));
    addEventListener(changeEvent, on);
    addEventListener("popstate", on);
    return () => {
      removeEventListener(changeEvent, on);
      removeEventListener("popstate", on);
    };
  }, []);
  return now;
}

/** Intercepts clicks on internal links to navigate without a reload. */
export function listen() {
  document.addEventListener("click", (e) => {
    const a = (e.target as Element).closest?.("a");
    if (!a || e.defaultPrevented || e.button !== 0 || e.ctrlKey || e.metaKey || e.shiftKey || e.altKey) return;
    if (a.target || a.hasAttribute("download") || a.origin !== location.origin || !a.pathname.startsWith(base + "/")) return;
    if (a.hash && a.pathname === location.pathname) return;
    e.preventDefault();
    navigate(a.pathname + a.search);
  });
}
