import { buildUrl, call } from "../../api/client";
import type { DashboardResponse } from "../../api/schema";
import type { PageProps } from "../../app/routes";
import { useCall } from "../../lib/data";
import { navigate, url } from "../../lib/router";
import { DashboardView } from "../../query/dashboard";
import { copyLink } from "../../query/sidebar";
import { act } from "../../ui/dialog";
import { Empty, Loading, Page } from "../../ui/page";
import { EditDashboard } from "./edit";

const breadcrumb = { text: "Dashboards", href: url("dashboards") };

export default function DashboardPage(p: PageProps) {
  const dashboard = p.at["dashboard"]!;
  const resource = useCall("GET /v1/dashboards/{dashboard}", { dashboard });
  const d = resource.data;
  if (!d) return <Page title={dashboard} breadcrumb={breadcrumb} resource={resource}>{!resource.error && <Loading />}</Page>;
  if (p.at["mode"] === "edit") return <EditDashboard dashboard={d} />;
  const edit = url("dashboards", dashboard, "edit");
  return (
    <Page title={d.title || d.name} breadcrumb={breadcrumb} docs="querying/dashboards"
      actions={d.editable && (
        <>
          <a class="button" href={edit}>Edit</a>
          <button type="button" onClick={() => share(d)}>Share…</button>
          <button type="button" onClick={() => remove(d)}>Delete…</button>
        </>
      )}>
      {d.panels.length === 0 ? (
        <Empty icon="dashboard" title="This dashboard has no panels">{d.editable && <a href={edit}>Add panel</a>}</Empty>
      ) : (
        <DashboardView dashboard={d} path={(panel) => buildUrl("/v1/dashboards/{dashboard}/panels/{panel}", { dashboard, panel })} />
      )}
    </Page>
  );
}

const times: [string, string][] = [["24", "1 day"], ["168", "7 days"], ["720", "30 days"], ["8760", "1 year"]];

function share(d: DashboardResponse) {
  act({
    title: `Share ${d.title || d.name}`,
    text: "Anyone with the link can view or embed this dashboard without logging in. Its queries run with your privileges. The link stops working if the queries, the filters or your password change.",
    fields: [{ name: "hours", label: "Expires after", kind: "select", options: times, initial: "168" }],
    verb: "Create link",
    run: async (v) => {
      const link = await call("POST /v1/dashboards/{dashboard}/links", { dashboard: d.name }, { body: { hours: Number(v["hours"]) } });
      await copyLink(new URL(link.path, location.href).href);
    },
  });
}

function remove(d: DashboardResponse) {
  act({
    title: `Delete ${d.title || d.name}`, text: "The dashboard is deleted for all users, and its shared links stop working.", verb: "Delete", danger: true,
    run: async () => {
      await call("DELETE /v1/dashboards/{dashboard}", { dashboard: d.name });
      navigate(url("dashboards"));
      return `Deleted ${d.title || d.name}`;
    },
  });
}
