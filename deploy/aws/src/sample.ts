import { Aws } from "aws-cdk-lib";

/** The names match the AWS sample for Apache Pinot, so its generator and dashboards work unchanged. */
export const sampleStream = "pinot-stream";
const table = "kinesisTable";

/** The schema and the config of the sample's table. */
export const sampleDocuments = [
  {
    schemaName: table,
    dimensionFieldSpecs: ["userID", "productName", "color", "department", "product", "campaign"].map((name) => ({ name, dataType: "STRING" })),
    metricFieldSpecs: [{ name: "price", dataType: "INT" }],
    dateTimeFieldSpecs: [{ name: "creationTimestamp", dataType: "STRING", format: "SIMPLE_DATE_FORMAT|yyyy-MM-dd HH:mm:ss", granularity: "1:SECONDS" }],
  },
  {
    tableName: table,
    tableType: "REALTIME",
    segmentsConfig: { timeColumnName: "creationTimestamp", replication: "2", retentionTimeUnit: "DAYS", retentionTimeValue: "7" },
    tableIndexConfig: {
      streamConfigs: {
        streamType: "kinesis",
        "stream.kinesis.topic.name": sampleStream,
        "stream.kinesis.decoder.class.name": "json",
        region: Aws.REGION,
        shardIteratorType: "TRIM_HORIZON",
        "realtime.segment.flush.threshold.time": "2m",
        "realtime.segment.flush.threshold.segment.size": "150M",
      },
    },
  },
];
