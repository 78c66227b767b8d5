import type { InstanceInfo } from "../api/schema";

/** Describes an instance's problems, or returns "". An unresponsive instance is always unhealthy. */
export function faultOf(i: InstanceInfo): string {
  if (i.state === "SILENT") return i.lastHeartbeatMillis < 0 ? "no heartbeat since the last leader election" : "not responding";
  const faults = Object.entries(i.health).filter(([part, v]) => v !== "ok" && !/^(instance|table) /.test(part)); // instance and table problems are listed separately
  return faults.map(([part, v]) => `${part}: ${v}`).join("; ");
}

/** Formats the number of live instances: "3", or "2 of 3". */
export function upOf(list: InstanceInfo[]): { text: string; all: boolean } {
  const up = list.filter((i) => i.alive).length;
  return { text: up === list.length ? String(up) : `${up} of ${list.length}`, all: up === list.length };
}
