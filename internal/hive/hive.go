// Package hive reads and writes Hive-style partition directories, whose names have the form
// key=value. File loads, COPY and S3 sources all use it, so that they agree on what a directory
// means.
package hive

import (
	"bytes"
	"net/url"
	"path"
	"slices"
	"strings"
)

// nullValue stands for NULL in a directory name.
const nullValue = "__HIVE_DEFAULT_PARTITION__"

// Partition is a parsed key=value directory. It supplies the value of a column for the files below
// it that lack the column. A value in the file, even NULL, takes precedence, because writers encode
// directory names in different and lossy ways.
type Partition struct {
	Key   string
	Value []byte // nil for NULL
}

// GobEncode implements gob.GobEncoder. The default encoding would turn an empty value into NULL.
func (p Partition) GobEncode() ([]byte, error) {
	if p.Value == nil {
		return []byte(escape(p.Key)), nil
	}
	return append([]byte(escape(p.Key)+"="), p.Value...), nil
}

// GobDecode implements gob.GobDecoder.
func (p *Partition) GobDecode(data []byte) error {
	key, value, _ := bytes.Cut(data, []byte("="))
	p.Key, p.Value = unescape(string(key)), bytes.Clone(value)
	return nil
}

// DirName returns the name of the directory for a column and its value, which is nil for NULL.
func DirName(key string, value []byte) string {
	text := escape(string(value))
	switch {
	case value == nil:
		text = nullValue
	case text == nullValue:
		text = "%5F" + text[1:] // Parse compares with nullValue before it decodes escapes
	}
	return escape(key) + "=" + text
}

func escape(s string) string { return strings.ReplaceAll(url.PathEscape(s), "=", "%3D") }

// unescape decodes percent escapes. Some writers do not escape at all, so a name such as "50%" is
// taken literally.
func unescape(s string) string {
	if decoded, err := url.PathUnescape(s); err == nil {
		return decoded
	}
	return s
}

// Parse returns the partitions of a file, outermost first. Only the directories below root count.
// root is a prefix of the slash-separated path of the file; if it ends within a name, as the fixed
// part of a glob can, that name counts. If a key occurs twice, the inner directory wins.
func Parse(root, file string) []Partition {
	below, ok := strings.CutPrefix(file, root[:strings.LastIndexByte(root, '/')+1])
	if !ok {
		return nil
	}
	var out []Partition
	for dir := range strings.SplitSeq(path.Dir(below), "/") {
		key, value, ok := strings.Cut(dir, "=")
		if !ok || key == "" {
			continue
		}
		p := Partition{Key: unescape(key)}
		if value != nullValue {
			p.Value = []byte(unescape(value))
		}
		out = append(slices.DeleteFunc(out, func(outer Partition) bool { return outer.Key == p.Key }), p)
	}
	return out
}

// Hidden reports whether a file or directory name is reserved for metadata and unfinished output,
// such as _SUCCESS or .part-0.crc. A partition key may start with an underscore.
func Hidden(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_") && !strings.Contains(name, "=")
}

// Lookup returns the partition for a column: the one with exactly that key, or else the first whose
// key folds to the column's name, as an unquoted SQL identifier would.
func Lookup(partitions []Partition, column string) (Partition, bool) {
	i := slices.IndexFunc(partitions, func(p Partition) bool { return p.Key == column })
	if i < 0 {
		i = slices.IndexFunc(partitions, func(p Partition) bool { return strings.ToLower(p.Key) == column })
	}
	if i < 0 {
		return Partition{}, false
	}
	return partitions[i], true
}
