import { address } from "../api/client";
import type { PageProps } from "../app/routes";
import { useCall } from "../lib/data";
import { millis } from "../lib/format";
import { Board } from "../query/board";
import { Empty, Loading, Page } from "../ui/page";

/** A dashboard shared by link, without navigation. */
export default function SharedPage(p: PageProps) {
  const token = p.at["token"]!;
  const got = useCall("GET /v1/shared/{token}", { token });
  const d = got.data;
  if (!d) return <Page title="Dashboard">{got.error ? <Empty icon="warning" title={got.error.message} /> : <Loading />}</Page>;
  return (
    <Page title={d.title || "Dashboard"}>
      <Board of={d} path={(panel) => address("/v1/shared/{token}/panels/{panel}", { token, panel })} />
      <p class="muted">This link expires at {millis(Date.parse(d.until))}.</p>
    </Page>
  );
}
