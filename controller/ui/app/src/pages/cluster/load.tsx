import { useCall } from "../../lib/data";
import { loadCharts } from "../../lib/load";
import { Chart } from "../../ui/chart";
import { Card, Empty, Grid, Loading } from "../../ui/page";

export function Load() {
  const resource = useCall("GET /v1/activity", {}, 5000);
  const samples = resource.data?.samples ?? [];
  if (!resource.data) return <Card title="Metrics" resource={resource}>{!resource.error && <Loading />}</Card>;
  if (samples.length < 2) return <Empty icon="activity" title="No metrics yet">The leader collects a sample every few seconds.</Empty>;
  return (
    <Grid>
      {loadCharts(samples).map((c) => (
        <Card key={c.title} title={c.title} resource={resource}>
          <Chart data={c.data} label={c.title} height={190} write={c.write} writeTicks={c.writeTicks} />
        </Card>
      ))}
    </Grid>
  );
}
