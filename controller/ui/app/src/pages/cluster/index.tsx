import type { ComponentType } from "preact";
import type { PageProps } from "../../app/routes";
import { url } from "../../lib/router";
import { ErrorAlert } from "../../ui/error";
import { Page, Tabs } from "../../ui/page";
import { Instances } from "./instances";
import { Jobs } from "./jobs";
import { Load } from "./load";
import { Queries } from "./queries";
import { Scaling } from "./scaling";
import { Settings } from "./settings";
import { Tenants } from "./tenants";
import { Usage } from "./usage";

const tabs: Record<string, { text: string; docs: string; view: ComponentType<PageProps> }> = {
  instances: { text: "Instances", docs: "concepts/architecture", view: Instances },
  tenants: { text: "Tenants", docs: "operations/workload-management", view: Tenants },
  jobs: { text: "Jobs", docs: "operations/scaling-and-rebalancing", view: Jobs },
  queries: { text: "Queries", docs: "querying/explain-and-tuning", view: Queries },
  load: { text: "Metrics", docs: "operations/monitoring", view: Load },
  usage: { text: "Usage", docs: "operations/usage-and-cost", view: Usage },
  scaling: { text: "Autoscaling", docs: "operations/scaling-and-rebalancing", view: Scaling },
  settings: { text: "Settings", docs: "reference/cluster-settings", view: Settings },
};

export default function ClusterPage(p: PageProps) {
  const tab = p.at["tab"] ?? "instances";
  const View = tabs[tab]?.view;
  return (
    <Page title="Cluster" docs={tabs[tab]?.docs}>
      <Tabs label="Cluster" at={tab} tabs={Object.entries(tabs).map(([id, t]) => ({ id, text: t.text, href: url("cluster", id) }))} />
      {View ? <View key={tab} {...p} /> : <ErrorAlert error={`Page “${tab}” not found.`} />}
    </Page>
  );
}
