package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/alluviumdb/alluvium/ingest/pinotseg"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// formats maps file extensions to formats.
var formats = map[string]Format{
	".parquet": Parquet, ".csv": CSV, ".tsv": CSV, ".psv": CSV, ".tbl": CSV, ".json": JSON, ".jsonl": JSON, ".ndjson": JSON, ".avro": Avro,
	".tar": Pinot, ".tgz": Pinot,
}

// compressedExts are the extensions of compressed files. The codec is detected from the content.
var compressedExts = []string{".gz", ".zst", ".bz2", ".lz4", ".xz"}

// splitName returns a name's extension after removing any compression extension.
func splitName(name string) (ext string, compressed bool) {
	name = strings.ToLower(name)
	if ext = path.Ext(name); slices.Contains(compressedExts, ext) {
		name, compressed = strings.TrimSuffix(name, ext), true
	}
	return path.Ext(name), compressed
}

// formatOf returns the given format, or else that of the extension, or false if it is unknown.
func formatOf(name string, given Format) (Format, bool) {
	ext, compressed := splitName(name)
	f, ok := formats[ext]
	if given != "" {
		return given, true
	}
	return f, ok && (!compressed || f == CSV || f == JSON || f == Pinot)
}

// finder collects inputs.
type finder struct {
	opt  Options
	list []Input
	seen map[string]bool
}

// Find expands files, directories, globs and s3:// URIs into a deduplicated list of inputs in
// deterministic order. Globs support *, ?, [a-z], [!a-z], {csv,json} and **. Within directories,
// Find skips files of unknown format and hidden names (see hive.Hidden).
func Find(ctx context.Context, paths []string, opt Options) ([]Input, error) {
	f := &finder{opt: opt, seen: map[string]bool{}}
	for _, p := range paths {
		before := len(f.list)
		if err := f.addPath(ctx, p, true); err != nil {
			return nil, err
		}
		if len(f.list) == before && !f.seen[p] {
			return nil, &Error{Path: p, Err: ErrNoFiles}
		}
		f.skipArchives(before)
		for i := before; i < len(f.list); i++ {
			f.list[i].Partitions = PartitionsBelow(p, f.list[i].Path)
		}
		slices.SortFunc(f.list[before:], func(a, b Input) int { return strings.Compare(a.Path, b.Path) })
	}
	for i := range f.list {
		if in := &f.list[i]; opt.FS != nil && !strings.HasPrefix(in.Path, "s3://") && !isDir(in.Path) {
			info, err := opt.FS.Stat(in.Path)
			if err != nil {
				return nil, &Error{Path: in.Path, Err: stripPath(err)}
			}
			in.Bytes = info.Size
		}
	}
	return f.list, nil
}

// PartitionsBelow returns the key=value partition directories in the path of file. searched is the
// path that was passed to Find. Only directories below searched count or, if searched is a glob,
// directories from its first wildcard on. The result is nil if searched is the file itself.
func PartitionsBelow(searched, file string) []hive.Partition {
	if !strings.HasPrefix(searched, "s3://") {
		searched, file = filepath.ToSlash(filepath.Clean(searched)), filepath.ToSlash(filepath.Clean(file))
	}
	root := strings.TrimSuffix(searched, "/") + "/"
	switch {
	case searched == file:
		return nil
	case searched == ".":
		root = ""
	case !strings.HasPrefix(file, root) && isGlob(searched):
		root = searched[:strings.IndexAny(searched, globBytes)]
	}
	return hive.Parse(root, file)
}

// skipArchives removes tar archives from f.list[from:] if they are mixed with other formats,
// because they are then unlikely to be Pinot segments.
func (f *finder) skipArchives(from int) {
	if !slices.ContainsFunc(f.list[from:], func(in Input) bool { return in.Format != Pinot }) {
		return
	}
	kept := slices.DeleteFunc(f.list[from:], func(in Input) bool {
		archive := in.Format == Pinot && !isDir(in.Path)
		if archive && f.opt.Skipped != nil {
			f.opt.Skipped(in.Path)
		}
		return archive
	})
	f.list = f.list[:from+len(kept)]
}

// addPath adds the inputs that the path or glob p matches. If named is true, a file of unknown format
// is an error instead of being skipped.
func (f *finder) addPath(ctx context.Context, p string, named bool) error {
	if strings.HasPrefix(p, "s3://") {
		return f.addS3(ctx, p)
	}
	st, err := os.Stat(p)
	switch {
	case err == nil && st.IsDir():
		return f.walkDir(ctx, p)
	case err == nil && named && !st.Mode().IsRegular(): // its size is 0, so it would be read as an empty file
		return &Error{Path: p, Err: errors.New("not a regular file; save the content of a pipe or device to a file first")}
	case err == nil:
		return f.local(p, st, named)
	case !errors.Is(err, fs.ErrNotExist) || !isGlob(p):
		return &Error{Path: p, Err: stripPath(err)}
	}
	names, err := doublestar.FilepathGlob(p, doublestar.WithFailOnIOErrors())
	if err != nil {
		return &Error{Path: p, Err: err}
	}
	for _, n := range names {
		if hiddenMatch(filepath.ToSlash(p), filepath.ToSlash(n)) {
			continue
		}
		if err := f.addPath(ctx, n, !anyDepth(p)); err != nil {
			return err
		}
	}
	return nil
}

const globBytes = "*?[{"

func isGlob(p string) bool { return strings.ContainsAny(p, globBytes) }

// anyDepth reports whether a glob is recursive, and so likely to match non-data files.
func anyDepth(p string) bool { return strings.Contains(p, "**") }

// stripPath unwraps an *fs.PathError, because Error already includes the path.
func stripPath(err error) error {
	var pe *fs.PathError
	if errors.As(err, &pe) {
		return pe.Err
	}
	return err
}

// walkDir adds the files under dir recursively.
func (f *finder) walkDir(ctx context.Context, dir string) error {
	return filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return &Error{Path: p, Err: stripPath(err)}
		case ctx.Err() != nil:
			return ctx.Err()
		case p != dir && hive.Hidden(d.Name()) && d.IsDir():
			return fs.SkipDir
		case d.IsDir() && (f.opt.Format == "" || f.opt.Format == Pinot) && pinotseg.IsDir(p):
			in, err := segmentDir(p)
			return cmp.Or(located(Error{Path: p}, stripPath(err)), f.add(in, true), fs.SkipDir)
		case d.IsDir() || hive.Hidden(d.Name()):
			return nil
		}
		st, err := os.Stat(p) // unlike d.Info, os.Stat follows symbolic links
		if err != nil {
			return &Error{Path: p, Err: stripPath(err)}
		}
		if !st.Mode().IsRegular() {
			return nil
		}
		return f.local(p, st, false)
	})
}

// hiddenMatch reports whether the path name has a hidden component, such as .git or _temporary,
// that the glob pattern does not explicitly request.
func hiddenMatch(pattern, name string) bool {
	asked := func(part string) bool {
		return slices.ContainsFunc(strings.Split(pattern, "/"), func(p string) bool { return strings.HasPrefix(p, part[:1]) })
	}
	return slices.ContainsFunc(strings.Split(name, "/"), func(part string) bool { return hive.Hidden(part) && !asked(part) })
}

func (f *finder) local(p string, st fs.FileInfo, named bool) error {
	t := st.ModTime()
	return f.add(Input{
		Path: p, Bytes: st.Size(), Version: strconv.FormatInt(t.UnixNano(), 10), ModifiedMicros: t.UnixMicro(),
	}, named)
}

// add adds an input. An unknown format is an error if the user named the file; otherwise the file
// is skipped.
func (f *finder) add(in Input, named bool) error {
	format, ok := formatOf(in.Path, cmp.Or(in.Format, f.opt.Format))
	if !ok && !named {
		if f.opt.Skipped != nil && !f.seen[in.Path] {
			f.opt.Skipped(in.Path)
		}
		f.seen[in.Path] = true
		return nil
	}
	if !ok {
		return &Error{Path: in.Path, Err: errors.New("cannot infer the format from the file name; specify parquet, csv, json, avro or pinot")}
	}
	if !f.seen[in.Path] {
		f.seen[in.Path] = true
		in.Format = format
		f.list = append(f.list, in)
	}
	return nil
}

// addS3 adds the S3 objects that uri matches. The URI can be a single key, a glob or a prefix.
func (f *finder) addS3(ctx context.Context, uri string) error {
	base, key, err := splitURI(uri)
	if err != nil {
		return err
	}
	store, err := objstore.Open(ctx, base, f.opt.S3)
	if err != nil {
		return &Error{Path: uri, Err: err}
	}
	defer store.Close()
	prefix, glob := key, isGlob(key)
	if glob && !doublestar.ValidatePattern(key) {
		return &Error{Path: uri, Err: doublestar.ErrBadPattern}
	}
	if key != "" && !strings.HasSuffix(key, "/") {
		// Try the key literally first, because an object's name may contain glob characters.
		info, err := store.Head(ctx, key)
		if err == nil {
			return f.object(base, info, true)
		}
		if !errors.Is(err, objstore.ErrNotFound) {
			return &Error{Path: uri, Err: err}
		}
		prefix = key + "/"
	}
	if glob {
		prefix = key[:strings.IndexAny(key, globBytes)]
	}
	err = store.List(ctx, prefix, func(i objstore.Info) error {
		if glob {
			if !doublestar.MatchUnvalidated(key, i.Key) || i.Bytes == 0 || hiddenMatch(key, i.Key) {
				return nil
			}
			return f.object(base, i, !anyDepth(key))
		}
		if slices.ContainsFunc(strings.Split(strings.TrimPrefix(i.Key, prefix), "/"), hive.Hidden) || i.Bytes == 0 {
			return nil
		}
		return f.object(base, i, false)
	})
	return located(Error{Path: uri}, err)
}

func (f *finder) object(base string, i objstore.Info, named bool) error {
	return f.add(Input{
		Path: base + "/" + i.Key, Bytes: i.Bytes, Version: i.Version, ModifiedMicros: i.Modified.UnixMicro(),
	}, named)
}

// splitURI splits an s3:// URI into the bucket URI and the key.
func splitURI(uri string) (base, key string, err error) {
	bucket, key, _ := strings.Cut(strings.TrimPrefix(uri, "s3://"), "/")
	if bucket == "" {
		return "", "", fmt.Errorf("S3 URI %s has no bucket name", uri)
	}
	if strings.Contains(bucket, "?") {
		// Reject a query string, because objstore would read an endpoint or an IAM role from it.
		return "", "", fmt.Errorf("%s: query parameters after the bucket name are not supported", uri)
	}
	return "s3://" + bucket, key, nil
}
