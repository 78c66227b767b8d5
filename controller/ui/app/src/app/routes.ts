// The route table. Pages are loaded on demand.
import type { ComponentType } from "preact";
import type { IconName } from "../ui/icon";

export interface PageProps {
  /** The route parameters. */
  at: Record<string, string>;
  query: URLSearchParams;
}

export interface Route {
  /** A pattern relative to /ui/, with parameters such as :table. A trailing ? makes a parameter optional. */
  path: string;
  load: () => Promise<{ default: ComponentType<PageProps> }>;
}

export const routes: Route[] = [
  { path: "", load: () => import("../pages/overview") },
  { path: "query", load: () => import("../pages/query") },
  { path: "dashboards", load: () => import("../pages/dashboards") },
  { path: "dashboards/:dashboard/:mode?", load: () => import("../pages/dashboards/detail") },
  { path: "endpoints", load: () => import("../pages/endpoints") },
  { path: "query-log", load: () => import("../pages/querylog") },
  { path: "history", load: () => import("../pages/history") },
  { path: "history/:table", load: () => import("../pages/history/detail") },
  { path: "shared/:token", load: () => import("../pages/shared") },
  { path: "tables", load: () => import("../pages/tables") },
  { path: "tables/:table/:tab?", load: () => import("../pages/table") },
  { path: "new-table", load: () => import("../pages/newtable") },
  { path: "security/:tab?", load: () => import("../pages/security") },
  { path: "cluster/:tab?/:id?", load: () => import("../pages/cluster") },
];

/** The navigation entries. */
export const menu: { text: string; icon: IconName; path: string; keys?: string }[] = [
  { text: "Overview", icon: "overview", path: "", keys: "home status health events" },
  { text: "Query", icon: "query", path: "query", keys: "sql select" },
  { text: "Dashboards", icon: "dashboard", path: "dashboards", keys: "charts panels" },
  { text: "Endpoints", icon: "endpoint", path: "endpoints", keys: "api http functions publish" },
  { text: "Query log", icon: "jobs", path: "query-log", keys: "statements slow errors latency" },
  { text: "Time travel", icon: "activity", path: "history", keys: "history temporal bitemporal commits versions tags diff" },
  { text: "Tables", icon: "tables", path: "tables", keys: "schema segments consuming" },
  { text: "New table", icon: "plus", path: "new-table", keys: "create import file topic stream csv json parquet" },
  { text: "Cluster", icon: "cluster", path: "cluster", keys: "instances servers brokers tenants jobs tasks rebalance metrics running queries settings autoscaling usage cost quotas" },
  { text: "Security", icon: "security", path: "security", keys: "users roles grants privileges policies masks tokens signing encryption keys audit log" },
];

/** Returns the route that matches a path, with its parameters. */
export function match(parts: string[], all: Route[] = routes): { route: Route; at: Record<string, string> } | undefined {
  for (const route of all) {
    const at = matched(route.path.split("/").filter(Boolean), parts);
    if (at) return { route, at };
  }
  return undefined;
}

function matched(pattern: string[], parts: string[]): Record<string, string> | undefined {
  const at: Record<string, string> = {};
  if (parts.length > pattern.length) return undefined;
  for (const [i, p] of pattern.entries()) {
    const part = parts[i];
    if (part === undefined) {
      if (!p.endsWith("?")) return undefined;
    } else if (p.startsWith(":")) at[p.replace(/[:?]/g, "")] = part;
    else if (p !== part) return undefined;
  }
  return at;
}
