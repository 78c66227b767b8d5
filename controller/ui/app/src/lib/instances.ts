import type { InstanceInfo } from "../api/schema";

/** What is wrong with an instance, "" if nothing is known to be. One that is not heard of is never well. */
export function faultOf(i: InstanceInfo): string {
  if (i.state === "SILENT") return i.lastHeartbeatMillis < 0 ? "no heartbeat since the last leader election" : "not responding";
  const faults = Object.entries(i.health).filter(([part, v]) => v !== "ok" && !/^(instance|table) /.test(part)); // others have their own lines
  return faults.map(([part, v]) => `${part}: ${v}`).join("; ");
}

/** How many of some instances are up: "3", or "2 of 3" when one is not. */
export function upOf(list: InstanceInfo[]): { text: string; all: boolean } {
  const up = list.filter((i) => i.alive).length;
  return { text: up === list.length ? String(up) : `${up} of ${list.length}`, all: up === list.length };
}
