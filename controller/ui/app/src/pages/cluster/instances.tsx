import type { PageProps } from "../../app/routes";
import type { InstanceInfo } from "../../api/schema";
import { useCall } from "../../lib/data";
import { bytes, duration } from "../../lib/format";
import { problemOf } from "../../lib/instances";
import { url } from "../../lib/router";
import { Card, Empty, Loading, State } from "../../ui/page";
import { Table } from "../../ui/table";
import { Instance, InstanceState } from "./instance";

export function Instances(p: PageProps) {
  const resource = useCall("GET /v1/instances", {}, 3000);
  const role = p.query.get("role");
  const one = p.at["id"];
  if (!resource.data) return <Card title="Instances" resource={resource}>{!resource.error && <Loading />}</Card>;
  if (one) return <Instance id={one} info={resource.data.instances.find((i) => i.id === one)} resource={resource} />;
  const rows = resource.data.instances.filter((i) => !role || i.role === role);
  return (
    <Card title={role ? `${role[0]}${role.slice(1).toLowerCase()}s` : "Instances"} resource={resource} actions={role && <a href={url("cluster", "instances")}>Show all instances</a>}>
      <Table
        label="instances"
        rows={rows}
        rowKey={(i) => i.id}
        sort="role"
        empty={<Empty icon="cluster" title="No instances">Instances appear here after they register with a controller.</Empty>}
        columns={[
          { id: "id", head: "Instance", value: (i) => i.id, cell: (i) => <a href={url("cluster", "instances", i.id)}>{i.id}</a> },
          { id: "role", head: "Component", value: (i) => i.role.toLowerCase(), facet: true, cell: (i) => <>{i.role.toLowerCase()} {i.leader && <State value="leader" tone="plain" />}</> },
          { id: "state", head: "State", value: (i) => i.state, cell: (i) => <InstanceState instance={i} />, facet: true },
          { id: "fault", head: "Health", value: (i) => problemOf(i) || "ok", cell: (i) => (problemOf(i) ? <span class="bad">{problemOf(i)}</span> : "ok") },
          { id: "cpu", head: "CPU", right: true, value: (i) => i.cpu, cell: (i) => formatIfKnown(i, i.cpu >= 0, () => `${Math.round(100 * i.cpu)}%`) },
          { id: "memory", head: "Memory", right: true, value: (i) => i.residentBytes, cell: (i) => formatIfKnown(i, i.residentBytes > 0, () => bytes(i.residentBytes)) },
          { id: "disk", head: "Disk", right: true, value: (i) => i.diskUsedBytes / (i.diskTotalBytes || 1), cell: (i) => formatIfKnown(i, i.diskTotalBytes > 0, () => `${Math.round((100 * i.diskUsedBytes) / i.diskTotalBytes)}%`) },
          { id: "heard", head: "Last heartbeat", right: true, value: (i) => i.lastHeartbeatMillis, cell: (i) => (i.lastHeartbeatMillis < 0 ? "never" : `${duration(i.lastHeartbeatMillis)} ago`) },
          { id: "tags", head: "Tags", value: (i) => i.tags.join(", ") },
        ]}
      />
    </Card>
  );
}

/** Returns "unknown" for an unresponsive instance, whose last report is stale. */
function formatIfKnown(i: InstanceInfo, is: boolean, f: () => string): string {
  if (!i.alive) return "unknown";
  return is ? f() : "";
}
