// Saves queries in the cluster, where users share them.
import { call } from "../api/client";
import type { Dashboard, Panel } from "../api/schema";
import type { View } from "../lib/graph";
import { act } from "../ui/dialog";
import { toast } from "../ui/toast";

export function saveQuery(sql: string) {
  act({
    title: "Save query",
    text: "Saved queries are listed next to the editor and shared with other users who have access. If you already have a query with this name, it is replaced.",
    fields: [{ name: "name", label: "Name", required: true, hint: "Letters, digits, spaces, hyphens and underscores" }],
    verb: "Save",
    run: async (v) => {
      const name = v["name"]!.trim();
      await call("PUT /v1/savedQueries/{name}", { name }, { body: { title: name, sql } satisfies Panel });
      return `Saved ${name}`;
    },
  });
}

/** Derives a URL slug from a title. */
export function nameOf(title: string): string {
  return title.toLowerCase().normalize("NFKD").replace(/[^\p{L}\p{N}]+/gu, "-").replace(/^-+|-+$/g, "").slice(0, 80) || "dashboard";
}

const newDashboard = " new";

/** Adds a query as a panel. Without a view, the panel chooses one that suits each result. */
export async function addToDashboard(sql: string, view: View | undefined) {
  let ownDashboards: { name: string; title: string }[];
  try {
    ownDashboards = (await call("GET /v1/dashboards", {})).dashboards.filter((d) => d.editable);
  } catch (e) {
    toast((e as Error).message, true);
    return;
  }
  act({
    title: "Add to dashboard",
    fields: [
      { name: "title", label: "Panel title", required: true },
      { name: "dashboard", label: "Dashboard", kind: "select", options: [...ownDashboards.map((d): [string, string] => [d.name, d.title || d.name]), [newDashboard, "New dashboard"]] },
      { name: "name", label: "Dashboard title", when: (v) => v["dashboard"] === newDashboard },
    ],
    verb: "Add",
    run: async (v) => {
      const fresh = v["dashboard"] === newDashboard;
      const title = v["name"]?.trim() || "My dashboard";
      const name = fresh ? nameOf(title) : v["dashboard"]!;
      const { version, ...old } = fresh ? { version: 0, title, refreshSeconds: 30, filters: [], panels: [] as Panel[] } : await call("GET /v1/dashboards/{dashboard}", { dashboard: name });
      const body: Dashboard = { title: old.title, filters: old.filters, panels: [...old.panels, { title: v["title"]!.trim(), sql, ...(view ? { view } : {}) }] };
      if ("refreshSeconds" in old && old.refreshSeconds) body.refreshSeconds = old.refreshSeconds;
      if ("timeRange" in old && old.timeRange) body.timeRange = old.timeRange;
      if ("embedRoles" in old && old.embedRoles) body.embedRoles = old.embedRoles;
      await call("PUT /v1/dashboards/{dashboard}", { dashboard: name, version }, { body });
      toast(`Added the panel to ${old.title || name}`);
    },
  });
}
