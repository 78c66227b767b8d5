package bulk

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// maxNullBytes limits the text of NULL, which the memory of an output row does not account for.
	maxNullBytes = 128
	// maxForcedColumns limits the FORCE options, whose names are compared with those of all columns.
	maxForcedColumns = 10_000
)

// Options are the validated options of COPY, with defaults applied.
type Options struct {
	Format    string // text, csv or binary; for files also parquet or iceberg
	Delimiter byte
	Null      string
	Header    bool
	// Match requires the header line to match the column names.
	Match         bool
	Quote, Escape byte // only for the CSV format
	// ForceQuote, ForceNotNull and ForceNull name columns; "*" stands for all.
	ForceQuote, ForceNotNull, ForceNull []string
	// PartitionBy names the partition columns of COPY TO files.
	PartitionBy []string
}

// copyOptions reads the options of a COPY.
func copyOptions(c *pg.CopyStmt) (*Options, error) {
	p := optionParser{from: c.IsFrom, files: c.Filename != "", seen: map[string]string{}}
	for _, n := range c.Options {
		if err := p.option(n.GetDefElem()); err != nil {
			return nil, err
		}
	}
	return p.finish()
}

// optionParser collects options, which may come in any order.
type optionParser struct {
	from  bool
	files bool // the COPY names a URL instead of STDIN or STDOUT
	seen  map[string]string
	lists [4][]string // lists[i] holds the column names given to the option listOptions[i]
}

var listOptions = []string{"force_quote", "force_not_null", "force_null", "partition_by"}

func (p *optionParser) option(d *pg.DefElem) error {
	name := strings.ToLower(d.Defname)
	if _, twice := p.seen[name]; twice {
		return sqlerr.New(sqlerr.SyntaxError, "conflicting or redundant options").At(int(d.Location))
	}
	value := syntax.DefValue(d)
	switch name {
	case "format":
		value = strings.ToLower(value)
		if (value == "parquet" || value == "iceberg") && !p.files {
			return sqlerr.Unsupported("COPY to or from the client in format " + value).At(int(d.Location)).
				WithHint("This format is available for COPY with files, such as 's3://bucket/prefix/'.")
		}
		if value == "iceberg" && p.from {
			return sqlerr.Unsupported("COPY FROM an Iceberg table").At(int(d.Location)).
				WithHint("Use FORMAT parquet to read the files in the table's data directory.")
		}
		if !slices.Contains([]string{"text", "csv", "binary", "parquet", "iceberg"}, value) {
			return sqlerr.New(sqlerr.InvalidParameter, "COPY format %q not recognized", syntax.DefValue(d)).At(int(d.Location))
		}
	case "encoding":
		if e := strings.ToUpper(strings.NewReplacer("-", "", "_", "").Replace(value)); e != "UTF8" && e != "UNICODE" {
			return sqlerr.Unsupported("COPY with encoding " + value).At(int(d.Location))
		}
	case "delimiter", "null", "quote", "escape", "header", "freeze":
	case "force_quote", "force_not_null", "force_null":
		p.lists[slices.Index(listOptions, name)] = listedColumns(d)
	case "partition_by":
		if p.from || !p.files {
			return sqlerr.New(sqlerr.InvalidParameter, "partition_by can only be used with COPY TO files").At(int(d.Location))
		}
		if d.Arg.GetList() == nil {
			return sqlerr.New(sqlerr.SyntaxError, "partition_by requires a parenthesized list of columns").At(int(d.Location))
		}
		p.lists[slices.Index(listOptions, name)] = listedColumns(d)
	default:
		return sqlerr.New(sqlerr.SyntaxError, "option %q not recognized", d.Defname).At(int(d.Location))
	}
	p.seen[name] = value
	return nil
}

func listedColumns(d *pg.DefElem) []string {
	list := d.Arg.GetList()
	if list == nil {
		return []string{"*"}
	}
	var out []string
	for _, n := range list.Items {
		out = append(out, n.GetString_().GetSval())
	}
	return out
}

// finish validates combinations of options and applies defaults.
func (p *optionParser) finish() (*Options, error) {
	o := &Options{Format: p.seen["format"], ForceQuote: p.lists[0], ForceNotNull: p.lists[1], ForceNull: p.lists[2], PartitionBy: p.lists[3]}
	if o.Format == "" {
		o.Format = "text"
	}
	if o.Format == "binary" || o.Format == "parquet" || o.Format == "iceberg" {
		for _, name := range []string{"delimiter", "null", "header"} {
			if v, ok := p.seen[name]; ok && !(name == "header" && v == "off") {
				return nil, sqlerr.New(sqlerr.SyntaxError, "cannot specify %s in %s mode", strings.ToUpper(name), strings.ToUpper(o.Format))
			}
		}
	}
	if o.Format != "csv" {
		for _, name := range []string{"quote", "escape", "force_quote", "force_not_null", "force_null"} {
			if _, ok := p.seen[name]; ok {
				return nil, sqlerr.New(sqlerr.FeatureNotSupported, "COPY %s available only in CSV mode", strings.ReplaceAll(name, "_", " "))
			}
		}
	}
	if err := p.header(o); err != nil {
		return nil, err
	}
	if err := p.direction(o); err != nil {
		return nil, err
	}
	return o, p.characters(o)
}

func (p *optionParser) header(o *Options) error {
	v, given := p.seen["header"]
	if !given {
		return nil
	}
	if strings.EqualFold(v, "match") {
		if !p.from {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot use \"match\" with HEADER in COPY TO")
		}
		o.Header, o.Match = true, true
		return nil
	}
	on, ok := settings.ParseBool(v)
	if !ok && v != "" {
		return sqlerr.New(sqlerr.SyntaxError, "header requires a Boolean value or \"match\"")
	}
	o.Header = on || v == ""
	return nil
}

// direction rejects options that apply only to the opposite direction.
func (p *optionParser) direction(o *Options) error {
	only := func(name, to string) error {
		return sqlerr.New(sqlerr.InvalidParameter, "COPY %s only available using COPY %s", name, to)
	}
	switch {
	case p.from && o.ForceQuote != nil:
		return only("force quote", "TO")
	case !p.from && o.ForceNotNull != nil:
		return only("force not null", "FROM")
	case !p.from && o.ForceNull != nil:
		return only("force null", "FROM")
	}
	return nil
}

// characters parses the delimiter, quote and escape characters, and checks that they are
// unambiguous.
func (p *optionParser) characters(o *Options) (err error) {
	csv := o.Format == "csv"
	delimiter, null := byte('\t'), `\N`
	if csv {
		delimiter, null = ',', ""
	}
	if v, ok := p.seen["null"]; ok {
		null = v
	}
	o.Null = null
	if o.Delimiter, err = p.character("delimiter", delimiter); err != nil {
		return err
	}
	if csv {
		if o.Quote, err = p.character("quote", '"'); err != nil {
			return err
		}
		if o.Escape, err = p.character("escape", o.Quote); err != nil {
			return err
		}
	}
	bad := func(format string, args ...any) error { return sqlerr.New(sqlerr.InvalidParameter, format, args...) }
	switch {
	case o.Delimiter == '\r' || o.Delimiter == '\n':
		return bad("COPY delimiter cannot be newline or carriage return")
	case len(o.Null) > maxNullBytes:
		return bad("COPY null representation cannot be longer than %d bytes", maxNullBytes)
	case len(o.ForceQuote)+len(o.ForceNotNull)+len(o.ForceNull) > maxForcedColumns:
		return bad("COPY options cannot name more than %d columns", maxForcedColumns)
	case strings.ContainsAny(o.Null, "\r\n"):
		return bad("COPY null representation cannot use newline or carriage return")
	case !csv && strings.IndexByte(`\.abcdefghijklmnopqrstuvwxyz0123456789`, o.Delimiter) >= 0:
		return bad("COPY delimiter cannot be %q", string(o.Delimiter))
	case csv && o.Delimiter == o.Quote:
		return bad("COPY delimiter and quote must be different")
	case strings.IndexByte(o.Null, o.Delimiter) >= 0:
		return bad("COPY delimiter must not appear in the NULL specification")
	case csv && strings.IndexByte(o.Null, o.Quote) >= 0:
		return bad("CSV quote character must not appear in the NULL specification")
	}
	return nil
}

func (p *optionParser) character(name string, otherwise byte) (byte, error) {
	v, ok := p.seen[name]
	if !ok {
		return otherwise, nil
	}
	if len(v) != 1 {
		return 0, sqlerr.New(sqlerr.FeatureNotSupported, "COPY %s must be a single one-byte character", name)
	}
	return v[0], nil
}
