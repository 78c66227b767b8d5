import { call } from "../../api/client";
import type { InstanceInfo } from "../../api/schema";
import { useCall } from "../../lib/data";
import { url } from "../../lib/router";
import { act } from "../../ui/dialog";
import { Card, Empty, Loading } from "../../ui/page";
import { Table } from "../../ui/table";

interface Tenant {
  name: string;
  brokers: string[];
  servers: string[];
}

/**
 * Derives the tenants from instance tags. The tags x_OFFLINE, x_REALTIME and x_BROKER belong to
 * tenant x.
 */
export function tenantsOf(instances: Pick<InstanceInfo, "id" | "role" | "tags">[]): Tenant[] {
  const all = new Map<string, Tenant>();
  for (const i of instances) {
    if (i.role !== "BROKER" && i.role !== "SERVER") continue;
    for (const name of new Set(i.tags.map((t) => t.replace(/_(OFFLINE|REALTIME|BROKER)$/, "")))) {
      const t = all.get(name) ?? { name, brokers: [], servers: [] };
      (i.role === "BROKER" ? t.brokers : t.servers).push(i.id);
      all.set(name, t);
    }
  }
  return [...all.values()];
}

export function Tenants() {
  const resource = useCall("GET /v1/instances", {}, 5000);
  const links = (ids: string[]) => ids.map((id) => <span key={id}><a href={url("cluster", "instances", id)}>{id}</a> </span>);
  return (
    <Card title="Tenants" hint="Each tenant's queries run only on its own instances, which are assigned by tags" resource={resource}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table
          label="tenants"
          rows={tenantsOf(resource.data.instances)}
          rowKey={(t) => t.name}
          sort="name"
          empty={<Empty title="No tenants">Tag servers and brokers to create a tenant.</Empty>}
          columns={[
            { id: "name", head: "Tenant", value: (t) => t.name },
            { id: "brokers", head: "Brokers", value: (t) => t.brokers.length, cell: (t) => links(t.brokers) },
            { id: "servers", head: "Servers", value: (t) => t.servers.length, cell: (t) => links(t.servers) },
            { id: "do", head: "", value: () => "", cell: (t) => t.servers.length > 0 && <button type="button" class="small" onClick={() => rebalance(t.name)}>Rebalance…</button> },
          ]}
        />
      )}
    </Card>
  );
}

function rebalance(tenant: string) {
  act({
    title: `Rebalance all tables of ${tenant}`,
    text: "Segments are redistributed evenly, one table at a time, without interrupting queries. You can pause or cancel the job at any time.",
    verb: "Rebalance",
    run: async () => {
      await call("POST /tenants/{tenant}/rebalance", { tenant, dryRun: false });
      return "Rebalance started. Follow its progress on the Jobs tab.";
    },
  });
}

