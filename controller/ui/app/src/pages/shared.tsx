import { buildUrl } from "../api/client";
import type { PageProps } from "../app/routes";
import { useCall } from "../lib/data";
import { millis } from "../lib/format";
import { DashboardView } from "../query/dashboard";
import { Empty, Loading, Page } from "../ui/page";

/** A dashboard shared by link, without navigation. */
export default function SharedPage(p: PageProps) {
  const token = p.at["token"]!;
  const resource = useCall("GET /v1/shared/{token}", { token });
  const d = resource.data;
  if (!d) return <Page title="Dashboard">{resource.error ? <Empty icon="warning" title={resource.error.message} /> : <Loading />}</Page>;
  return (
    <Page title={d.title || "Dashboard"}>
      <DashboardView dashboard={d} path={(panel) => buildUrl("/v1/shared/{token}/panels/{panel}", { token, panel })} />
      <p class="muted">This link expires at {millis(Date.parse(d.until))}.</p>
    </Page>
  );
}
