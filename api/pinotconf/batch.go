package pinotconf

import (
	"path"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func (r *tableReader) readBatchIngestion(o *object) {
	if o == nil {
		return
	}
	r.readFrequency(o, "segmentIngestionFrequency")
	switch kind, _ := o.str("segmentIngestionType"); strings.ToUpper(kind) {
	case "":
	case "APPEND":
		r.refresh = false
	case "REFRESH":
		r.refresh = true
	default:
		o.fail("segmentIngestionType", "%q is neither APPEND nor REFRESH", kind)
	}
	b := &schema.BatchConfig{Refresh: r.refresh}
	for _, m := range o.children("batchConfigMaps") {
		s := readBatchSource(m)
		if b.Sources = append(b.Sources, s); s.Delimiter != b.Sources[0].Delimiter || s.Header != b.Sources[0].Header || s.Null != b.Sources[0].Null {
			m.doc.fail(m.path, "recordReader.prop.* must be the same in every entry of batchConfigMaps")
		}
	}
	if len(b.Sources) > 0 {
		r.cfg.Batch = b
	}
	o.silent("consistentDataPush") // loads are always atomic
	o.ignoreFilled("segmentNameSpec", "pushSpec")
	o.done()
}

func readBatchSource(o *object) (s schema.BatchSource) {
	if s.URI, _ = o.str("inputDirURI"); s.URI == "" {
		o.fail("inputDirURI", "is missing")
	}
	if scheme, _, ok := strings.Cut(s.URI, "://"); ok && scheme != "s3" && scheme != "file" {
		o.fail("inputDirURI", "%s:// is not supported; files must be in S3 or a local directory", scheme)
	}
	s.Include, s.Exclude = o.glob("includeFileNamePattern"), o.glob("excludeFileNamePattern")
	s.Format, _ = o.str("inputFormat")
	switch s.Format = strings.ToLower(s.Format); s.Format {
	case "", "parquet", "csv", "json", "avro":
	default:
		o.fail("inputFormat", "%q is not supported; the formats are parquet, csv, json and avro", s.Format)
	}
	const reader = "recordReader.prop."
	if s.Delimiter, _ = o.str(reader + "delimiter"); len(s.Delimiter) > 1 {
		o.fail(reader+"delimiter", "%q must be a single byte", s.Delimiter)
	}
	s.Header, _ = o.str(reader + "header")
	s.Null, _ = o.str(reader + "nullStringValue")
	for _, key := range o.unreadKeys() {
		switch {
		case strings.HasPrefix(key, reader):
			o.reject(key)
		case strings.HasPrefix(key, "input.fs.prop."):
			o.silent(key)
			o.warn(key, "has no effect: S3 credentials come from the controller's environment")
		default: // the remaining keys set the location and names of output segments
			o.ignore(key)
		}
	}
	return s
}

// glob reads a pattern in Java's PathMatcher syntax.
func (o *object) glob(key string) string {
	text, _ := o.str(key)
	if strings.HasPrefix(text, "regex:") {
		o.fail(key, "regular expressions are not supported; use a glob such as glob:**/*.csv")
	}
	text = strings.TrimPrefix(text, "glob:")
	if _, err := path.Match(text, ""); err != nil {
		o.fail(key, "%q is not a valid glob pattern", text)
	}
	return text
}
