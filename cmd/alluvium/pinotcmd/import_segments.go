package pinotcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/cmd/alluvium/loadcmd"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/plural"
)

// Copying segments must neither lose nor duplicate rows. For each partition, the sealed segments
// are copied up to an offset, and the new table's config starts the stream at exactly that offset.
// If the import is interrupted, a rerun reads these offsets from the config to select the same
// segments.

// segmentCopy lists the segments to load into one OFFLINE or REALTIME table.
type segmentCopy struct {
	table    string // table name with its _OFFLINE or _REALTIME suffix
	segments []pinotSegment
}

// pinotSegment is a segment's metadata from Pinot's controller.
type pinotSegment struct {
	name string
	meta map[string]string
	// The remaining fields apply to segments consumed from a stream. A consuming segment has end ==
	// start.
	streamed, consuming bool
	partition, sequence int
	start, end          int64
}

func (s *pinotSegment) number(key string) int64 {
	n, _ := strconv.ParseInt(s.meta[key], 10, 64) // 0 if an older release of Pinot omits the key
	return n
}

// whyNotCopyable returns the reason that a table's segments cannot be copied, or "" if they can.
func whyNotCopyable(config map[string]any) string {
	streams := streamsOf(config)
	switch upsert, dedup := objectAt(config, "upsertConfig"), objectAt(config, "dedupConfig"); {
	case upsert != nil && upsert["mode"] != "NONE", dedup != nil && dedup["dedupEnabled"] != false:
		return "upsert and deduplication state can only be rebuilt from the stream"
	case len(streams) > 0 && kindOf(streams[0]) != "kafka":
		return "segment end offsets are supported only for Kafka"
	case len(streams) == 0 && objectAt(objectAt(config, "task"), "taskTypeConfigsMap")["SegmentGenerationAndPushTask"] != nil:
		return "the table loads its own files with a scheduled task"
	}
	return ""
}

// segmentsOf returns the segments of the given table type that are visible to queries in Pinot.
func (t *tableImport) segmentsOf(ctx context.Context, typ string) ([]pinotSegment, error) {
	var parts []map[string][]string
	if err := t.getFromPinot(ctx, "/segments/"+url.PathEscape(t.name)+"?excludeReplacedSegments=true&type="+typ, &parts); err != nil {
		return nil, err
	}
	var out []pinotSegment
	for _, part := range parts {
		for _, name := range slices.Sorted(slices.Values(part[typ])) {
			out = append(out, pinotSegment{name: name})
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(8)
	for i := range out {
		group.Go(func() error { return t.describe(ctx, typ, &out[i]) })
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	ignoreOutdatedOffsets(out)
	return out, nil
}

// ignoreOutdatedOffsets treats a segment like an uploaded one if its partition has since gone back to an earlier
// offset, as after a change of the topic. Its offsets then cannot tell whether the stream has its rows.
func ignoreOutdatedOffsets(segments []pinotSegment) {
	var streamed []*pinotSegment
	for i := range segments {
		if segments[i].streamed {
			streamed = append(streamed, &segments[i])
		}
	}
	slices.SortFunc(streamed, func(a, b *pinotSegment) int { return cmp.Compare(a.sequence, b.sequence) })
	successors := map[int]*pinotSegment{} // by partition
	for _, s := range slices.Backward(streamed) {
		if next := successors[s.partition]; next != nil && (!next.streamed || next.start < s.end) {
			s.streamed = false
		}
		successors[s.partition] = s
	}
}

func segmentPath(table, segment string) string {
	return "/segments/" + url.PathEscape(table) + "/" + url.PathEscape(segment)
}

func (t *tableImport) describe(ctx context.Context, typ string, s *pinotSegment) (err error) {
	var meta map[string]any
	if err := t.getFromPinot(ctx, segmentPath(t.name+"_"+typ, s.name)+"/metadata", &meta); err != nil {
		return err
	}
	s.meta = map[string]string{}
	for key, value := range meta {
		s.meta[key] = fmt.Sprint(value)
	}
	start, ok := s.meta["segment.realtime.startOffset"]
	if s.partition, s.sequence, s.streamed = parseSegmentName(s.name); typ == "OFFLINE" || !ok || !s.streamed {
		s.streamed = false
		return nil
	}
	end := s.meta["segment.realtime.endOffset"]
	// A segment that is being committed has no file yet. Its rows, and all later ones, are read
	// from the stream.
	if status := s.meta["segment.realtime.status"]; status == "IN_PROGRESS" || status == "COMMITTING" {
		s.consuming, end = true, start
	}
	if s.start, err = strconv.ParseInt(start, 10, 64); err == nil {
		s.end, err = strconv.ParseInt(end, 10, 64)
	}
	if err != nil {
		return fmt.Errorf("segment %s has no valid Kafka offsets: %w", s.name, err)
	}
	return nil
}

// sealedUpTo returns for each partition the offset before which all rows are in sealed segments.
func sealedUpTo(segments []pinotSegment) offsets {
	out := offsets{}
	for _, s := range segments {
		if s.streamed {
			out[s.partition] = max(out[s.partition], s.end)
		}
	}
	for _, s := range segments {
		if s.consuming {
			out[s.partition] = min(out[s.partition], s.start)
		}
	}
	return out
}

// sealedBefore returns the segments that hold the rows before the given offsets, and all segments
// that did not come from a stream. It fails if an offset falls inside a segment.
func sealedBefore(segments []pinotSegment, at offsets) (out []pinotSegment, err error) {
	for _, s := range segments {
		limit, begun := at[s.partition]
		switch {
		case !s.streamed, !s.consuming && begun && s.end <= limit:
			out = append(out, s)
		case begun && s.start < limit:
			return nil, fmt.Errorf("cannot copy Pinot's segments: Alluvium ingests partition %d from offset %d, which is in the middle of Pinot segment %s",
				s.partition, limit, s.name)
		}
	}
	return out, nil
}

// planCopy selects the segments of a table type to copy and returns the offsets at which ingestion
// continues. started holds the start offsets of an existing table and is nil for a new one.
func (t *tableImport) planCopy(ctx context.Context, typ string, started offsets) (offsets, error) {
	all, err := t.segmentsOf(ctx, typ)
	if err == nil && typ == "OFFLINE" {
		all, err = t.beforeWatermark(all)
	}
	if err != nil {
		return nil, err
	}
	at := started
	if at == nil {
		at = sealedUpTo(all)
	}
	segments, err := sealedBefore(all, at)
	if err != nil {
		return nil, err
	}
	var rows, bytes int64
	for _, s := range segments {
		if started != nil && !s.streamed {
			return nil, fmt.Errorf("cannot copy Pinot segment %s: "+
				"it was merged, uploaded or consumed before the offsets went back, so it may contain rows that Alluvium already ingested; "+
				"drop the table in Alluvium and import it again", s.name)
		}
		rows, bytes = rows+s.number("segment.total.docs"), bytes+s.number("segment.size.in.bytes")
	}
	if len(segments) > 0 {
		t.copies = append(t.copies, segmentCopy{t.name + "_" + typ, segments})
		t.note("copies %s in %s, %s", cli.CountOf(rows, "row"), plural.Count(len(segments), typ+" segment"), cli.FormatBytes(bytes))
	}
	return at, nil
}

// resume handles a table that already exists in Alluvium. It plans the segment copies that an
// earlier, interrupted import did not complete.
func (t *tableImport) resume(ctx context.Context) error {
	if !t.segments {
		return nil
	}
	var ours map[string]map[string]any
	theirs, _, err := t.definition(ctx)
	if err == nil {
		err = t.ours.Do(ctx, http.MethodGet, t.path(), nil, &ours)
	}
	if err == nil {
		t.suspended, err = t.earlierTask(ctx, ours["REALTIME"])
	}
	for _, typ := range slices.Sorted(maps.Keys(ours)) {
		if err == nil && theirs[typ] != nil && whyNotCopyable(ours[typ]) == "" {
			err = t.resumeType(ctx, typ, streamsOf(ours[typ]))
		}
	}
	return err
}

func (t *tableImport) resumeType(ctx context.Context, typ string, streams []map[string]any) error {
	var known struct{ Loads []rest.LoadInfo }
	if err := t.ours.Do(ctx, http.MethodGet, rest.TablePath(t.name+"_"+typ)+"/loads", nil, &known); err != nil {
		return err
	}
	// To avoid duplicate rows, do not copy Pinot's segments if a committed batch load may already
	// have added rows. For a REALTIME table, only loads in append mode count, because segment
	// merges are also recorded as loads but add no rows. For an OFFLINE table every load counts,
	// because a background task may have moved rows into the table.
	if slices.ContainsFunc(known.Loads, func(l rest.LoadInfo) bool {
		return l.Status == "COMMITTED" && (l.Mode == "append" || len(streams) == 0)
	}) {
		t.note("the %s table already contains rows from an earlier load, so no segments are copied", typ)
		return nil
	}
	var begun offsets
	if len(streams) > 0 {
		start := fmt.Sprint(streams[0][startKey(streams[0])])
		if begun = parseOffsets(start); begun == nil {
			return fmt.Errorf("copying Pinot's segments would duplicate rows, "+
				"because the table already exists in Alluvium and ingests from position %q; drop it in Alluvium and run this command again", start)
		}
	}
	_, err := t.planCopy(ctx, typ, begun)
	return err
}

// copy downloads segments from Pinot's controller and loads them atomically, like alluvium ingest.
func (t *tableImport) copy(ctx context.Context, c segmentCopy) error {
	var inputs []file.Input
	for _, s := range c.segments {
		inputs = append(inputs, file.Input{Path: pinotScheme + segmentPath(t.name, s.name), Format: file.Pinot,
			Bytes: max(s.number("segment.size.in.bytes"), 1), Version: s.meta["segment.crc"], ModifiedMicros: 1000 * s.number("segment.creation.time")})
	}
	opt := file.Options{Format: file.Pinot, TempDir: t.tempDir, Stores: file.NewRemoteStores(t.fetch)}
	skipped, err := loadcmd.Append(ctx, &t.ours, c.table, inputs, opt, t.out, t.progress)
	t.skippedRows = t.skippedRows || skipped
	return err
}

// pinotScheme prefixes the path of a segment on Pinot's controller. The controller's address is
// omitted so that a load can be resumed after the address changes.
const pinotScheme = "pinot:/"

// fetch is a file.RangeOpener for Pinot segments, which are always read whole.
func (im *importer) fetch(ctx context.Context, path string, _, _ int64) (io.ReadCloser, error) {
	r, w := io.Pipe()
	go func() { w.CloseWithError(im.pinot.Download(ctx, http.MethodGet, path[len(pinotScheme):], w)) }()
	return r, nil
}
