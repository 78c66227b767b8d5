"""Tests the Pinot controller operations that need servers and brokers, against a running demo."""
import json
import threading
import urllib.parse

from cluster import T, call, count, eventually, query

# A disabled table rejects queries and stops ingesting. Enabling it resumes from the same offset.
call("PUT", f"/tables/{T}/state?type=realtime&state=disable&comment=check")
codes = eventually("queries are refused", lambda: [e["errorCode"] for e in query(f"SELECT COUNT(*) FROM {T}")["exceptions"]])
assert codes == [191], codes
states = lambda: {p["state"] for p in call("GET", f"/v1/tables/{T}/consuming")["partitions"]}
eventually("no partition reads", lambda: not states() & {"CONSUMING", "CATCHING_UP"})
call("PUT", f"/tables/{T}/state?type=realtime&state=enable")
before = eventually("queries are answered", lambda: not query(f"SELECT COUNT(*) FROM {T}")["exceptions"] and count())
eventually("rows arrive again", lambda: count() > before)

# A sealed segment can be downloaded and its replica inspected.
job = call("POST", f"/tables/{T}/forceCommit")["forceCommitJobId"]
eventually("segments are sealed", lambda: call("GET", f"/tables/forceCommitStatus/{job}")["numberOfSegmentsYetToBeCommitted"] == 0)
name = sorted(call("GET", f"/segments/{T}/crc"))[0]
size = int(call("GET", f"/segments/{T}/{name}/metadata")["segment.size.in.bytes"])
assert len(call("GET", f"/segments/{T}/{name}")) == size > 0
call("POST", f"/segments/{T}/{name}/reset")
eventually("indexes are counted", lambda: call("GET", f"/tables/{T}/indexes")["columnToIndexesCount"])
assert call("GET", f"/zk/get?path=/alluvium/IDEALSTATES/{T}_REALTIME")["mapFields"][name]

# Uploading a file is idempotent.
schema = {"schemaName": "colours", "dimensionFieldSpecs": [{"name": "colour", "dataType": "STRING"}], "metricFieldSpecs": [{"name": "n", "dataType": "INT"}]}
table = {"tableName": "colours", "tableType": "OFFLINE", "segmentsConfig": {"replication": "1"}, "tenants": {}, "tableIndexConfig": {"loadMode": "MMAP"}}
call("POST", "/tableConfigs", {"tableName": "colours", "schema": schema, "offline": table})
form = b'--x\r\nContent-Disposition: form-data; name="file"; filename="c.csv"\r\n\r\ncolour|n\nred|1\nblue|2\n\r\n--x--\r\n'
options = urllib.parse.quote(json.dumps({"inputFormat": "csv", "recordReader.prop.delimiter": "|"}))
for _ in range(2):
    call("POST", f"/ingestFromFile?tableNameWithType=colours_OFFLINE&batchConfigMapStr={options}", form, "multipart/form-data; boundary=x")
eventually("the file's rows are there", lambda: count("colours") == 2)
segment = call("GET", "/segments/colours")[0]["OFFLINE"][0]
file = call("GET", f"/segments/colours/{segment}")
call("POST", "/v2/segments?tableName=colours&tableType=OFFLINE", file, "application/octet-stream")  # already uploaded
call("DELETE", f"/segments/colours/{segment}")
eventually("the rows are gone", lambda: count("colours") == 0)
call("POST", "/v2/segments?tableName=colours&tableType=OFFLINE", file, "application/octet-stream")
eventually("the rows are back", lambda: count("colours") == 2)

# Statements can be validated without running them, and cancelled by client query ID.
good, bad = call("POST", "/validateMultiStageQuery", {"sqls": [f"SET timeoutMs=1000; SELECT price FROM {T}", f"SELECT prise FROM {T}"]})
assert good["compiledSuccessfully"] and bad["errorCode"] == "UNKNOWN_COLUMN", (good, bad)
ended = []
sleeper = threading.Thread(target=lambda: ended.append(query("SELECT pg_sleep(50)", "clientQueryId=nap")))
sleeper.start()


def cancelled():
    try:
        return call("DELETE", "/clientQuery/nap")
    except AssertionError:
        return None


eventually("the query is cancelled", cancelled)
sleeper.join()
assert ended[0]["exceptions"][0]["errorCode"] == 503, ended
print("Pinot's operations ok")
