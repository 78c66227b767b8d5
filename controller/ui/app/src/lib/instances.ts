import type { InstanceInfo } from "../api/schema";

/** Describes an instance's problems, or returns "". An unresponsive instance is always unhealthy. */
export function problemOf(i: InstanceInfo): string {
  if (i.state === "SILENT") return i.lastHeartbeatMillis < 0 ? "no heartbeat since the last leader election" : "not responding";
  const problems = Object.entries(i.health).filter(([part, v]) => v !== "ok" && !/^(instance|table) /.test(part)); // instance and table problems are listed separately
  return problems.map(([part, v]) => `${part}: ${v}`).join("; ");
}
