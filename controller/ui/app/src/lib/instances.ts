import type { InstanceInfo } from "../api/schema";

/** Describes an instance's problems, or returns "". An unresponsive instance is always unhealthy. */
export function problemOf(i: InstanceInfo): string {
  if (i.state === "SILENT") return i.lastHeartbeatMillis < 0 ? "no heartbeat since the last leader election" : "not responding";
  const problems = Object.entries(i.health).filter(([part, v]) => v !== "ok" && !/^(instance|table) /.test(part)); // instance and table problems are listed separately
  return problems.map(([part, v]) => `${part}: ${v}`).join("; ");
}

/** Formats the number of live instances: "3", or "2 of 3". */
export function formatLiveCount(list: InstanceInfo[]): { text: string; all: boolean } {
  const up = list.filter((i) => i.alive).length;
  return { text: up === list.length ? String(up) : `${up} of ${list.length}`, all: up === list.length };
}
