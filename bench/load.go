package bench

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/bench/proc"
)

// configFlags writes the schema and table config of a dataset to disk. It returns the flags that
// make `alluvium ingest` use both and build the dataset's number of segments. config may be nil.
func (s *store) configFlags(d *dataset, config []byte) ([]string, error) {
	if config == nil && d.Segments == 0 {
		return nil, nil
	}
	segments := cmp.Or(d.Segments, len(d.Files))
	size := []string{"--rows-per-segment", fmt.Sprint((d.Rows + segments - 1) / segments)}
	if config == nil {
		return size, nil
	}
	sc, err := pinotconf.MarshalSchema(d.Schema)
	if err != nil {
		return nil, err
	}
	for name, doc := range map[string][]byte{"schema.json": sc, "table.json": config} {
		if err := os.WriteFile(filepath.Join(s.dir, name), doc, 0o644); err != nil {
			return nil, err
		}
	}
	return append(size, "--schema", filepath.Join(s.dir, "schema.json"), "--table-config", filepath.Join(s.dir, "table.json")), nil
}

// loadDataset creates a table and loads a dataset with `alluvium ingest`. It returns when all rows
// are visible.
func (s *store) loadDataset(ctx context.Context, d *dataset, config []byte) (ls LoadStats, err error) {
	flags, err := s.configFlags(d, config)
	if err != nil {
		return ls, err
	}
	args := slices.Concat([]string{"ingest", "--controller", "http://" + s.http, "--table", d.Schema.Name, "--create",
		"--temp-dir", s.dir}, flags, d.Files)
	cmd := exec.CommandContext(ctx, s.cmd.Path, args...)
	cmd.Env = append(os.Environ(), "ALLUVIUM_ADMIN_PASSWORD="+loadPassword)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	before, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return ls, err
	}
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return ls, err
	}
	own, loader := proc.StartMeter(s.cmd.Process.Pid), proc.StartMeter(cmd.Process.Pid)
	err = cmd.Wait()
	ls.Seconds = time.Since(start).Seconds()
	a, _ := own.Stop()
	b, _ := loader.Stop()
	ls.PeakBytes = a + b
	if err != nil {
		return ls, fmt.Errorf("alluvium ingest: %w\n%s", err, out.Bytes())
	}
	after, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return ls, err
	}
	ls.CPUSeconds = after - before + (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
	ls.Bytes, err = s.tableBytes(ctx, d.Schema.Name)
	return ls, err
}

// copyTable creates an OFFLINE table of source in s, and uploads its segments. It uploads the oldest first,
// so that the controller places them as it would in a load.
func (s *store) copyTable(ctx context.Context, source *store, table string) error {
	var config json.RawMessage
	if err := source.get(ctx, "/tableConfigs/"+table, &config); err != nil {
		return err
	}
	if err := s.post(ctx, "/tableConfigs", config); err != nil {
		return err
	}
	var list struct{ Segments []struct{ Name string } }
	if err := source.get(ctx, "/v1/tables/"+table+"/segments?limit=0&sort=created", &list); err != nil {
		return err
	}
	for _, seg := range list.Segments {
		file, err := source.request(ctx, "GET", "/segments/"+table+"/"+seg.Name, "", nil)
		if err != nil {
			return err
		}
		res, err := s.request(ctx, "POST", "/v2/segments?tableName="+table, "application/octet-stream", file)
		file.Close()
		if err != nil {
			return err
		}
		res.Close()
	}
	return nil
}

// streamTable converts an OFFLINE table config to a REALTIME config for a Kafka topic.
func streamTable(offline []byte, broker, topic string, flushRows int, flushTime string) ([]byte, error) {
	var doc map[string]any
	if err := json.Unmarshal(offline, &doc); err != nil {
		return nil, err
	}
	doc["tableType"] = "REALTIME"
	index, ok := doc["tableIndexConfig"].(map[string]any)
	if !ok {
		return nil, fmt.Errorf("the table config has no tableIndexConfig")
	}
	index["streamConfigs"] = map[string]string{
		"streamType": "kafka", "stream.kafka.topic.name": topic, "stream.kafka.broker.list": broker,
		"stream.kafka.decoder.class.name":               "json",
		"stream.kafka.consumer.prop.auto.offset.reset":  "smallest",
		"realtime.segment.flush.threshold.rows":         fmt.Sprint(flushRows),
		"realtime.segment.flush.threshold.segment.size": "4G",
		"realtime.segment.flush.threshold.time":         flushTime,
	}
	return json.Marshal(doc)
}
