"""Replays the requests of Grafana's Pinot data source, taken from its source because the plugin is
not packaged. Its query shapes are in broker/httpapi/testdata/pinot/clients.txt.
"""
from cluster import T, broker, call, query

# The plugin treats any status other than 404 as support for these endpoints.
call("HEAD", "/mytables", want=404)
call("HEAD", "/timeseries/api/v1/query_range", base=broker, want=404)

assert query("SELECT 1")["resultTable"]["rows"] == [[1]]
assert call("GET", "/databases") == ["default"]
assert T in call("GET", "/tables")["tables"]
assert call("GET", f"/tables/{T}")["REALTIME"]["tableType"] == "REALTIME"
assert call("GET", f"/tables/{T}/metadata")["tableName"] == f"{T}_REALTIME"
times = call("GET", f"/tables/{T}/schema")["dateTimeFieldSpecs"]
assert times and all(t["format"] and t["granularity"] for t in times), times

answer = query(f'''SELECT
    "campaign" AS 'Campaign',
    DATETIMECONVERT("{times[0]["name"]}", '1:MILLISECONDS:EPOCH', '1:MILLISECONDS:EPOCH', '1:MINUTES') AS "__time",
    COUNT("*") AS "__metric"
FROM "{T}"
WHERE "{times[0]["name"]}" >= 0 AND ("campaign" = 'NONE')
GROUP BY "campaign", "__time"
ORDER BY "__time" DESC
LIMIT 100000;

SET timeoutMs=60000;
SET useMultistageEngine=false;''')
assert not answer["exceptions"], answer["exceptions"]
table = answer["resultTable"]
assert table["dataSchema"] == {"columnNames": ["Campaign", "__time", "__metric"], "columnDataTypes": ["STRING", "LONG", "LONG"]}, table
assert table["rows"] and all(name == "NONE" and at % 60000 == 0 and n > 0 for name, at, n in table["rows"]), table
print("Grafana's requests ok")
