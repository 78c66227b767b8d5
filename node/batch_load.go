package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/remotebuild"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/load"
)

// buildFile runs a batch load for the controller: it lists the input files and has a server build
// segments from them. It returns the segment names, and warnings about unknown columns and rejected
// rows.
func (n *Node) buildFile(ctx context.Context, l *loads.FileLoad) (names, unused []string, err error) {
	opt := file.Options{S3: n.s3Options(), FS: n.temp, Null: l.Null, Header: l.Header}
	if opt.Format, err = file.ParseFormat(l.Format); err != nil {
		return nil, nil, err
	}
	switch len(l.Delimiter) {
	case 0:
	case 1:
		opt.Delimiter = l.Delimiter[0]
	default:
		return nil, nil, fmt.Errorf("delimiter %q must be a single byte", l.Delimiter)
	}
	opt.Stores = file.NewStores(opt.S3)
	defer opt.Stores.Close()
	inputs, err := n.inputsOf(ctx, l, &opt)
	if err != nil {
		return nil, nil, err
	}
	job := remotebuild.Job{Inputs: inputs, Load: l.Load, Name: l.Name, Delimiter: opt.Delimiter, Null: opt.Null, Header: opt.Header}
	env := remotebuild.Env{Stores: opt.Stores, FS: n.temp, Dir: l.Dir, Emit: l.Emit}
	var res remotebuild.Result
	if n.standalone {
		res, err = n.builder.Run(ctx, l.Table, job, env)
	} else {
		res, err = n.buildClient.Build(ctx, l.Servers, l.Table, job, env)
	}
	return res.Segments, res.Warnings, err
}

// newBuildService returns the service through which a server builds segments for controllers. It
// removes the files of builds that a crash interrupted.
func (n *Node) newBuildService() (*remotebuild.Service, error) {
	s := &remotebuild.Service{
		Run: load.NewJobRunner(n.memory).Run, Dir: filepath.Join(n.cfg.DataDir, "segment-builds"), FS: n.tempFS(resource.DiskLocal),
		DialOptions: api.DialOptions(n.cfg.Secret, api.WithDialer(n.dialer())),
	}
	return s, os.RemoveAll(s.Dir)
}

// findPartitions reads a segment file to determine which partitions its rows belong to. It does so
// on behalf of the controller, which can read only segment footers.
func findPartitions(fsys vfs.FS, path string, t *schema.Table) (found map[uint32]*segment.Partitions, _ error) {
	seg, err := immutable.Open(fsys, path, immutable.Options{})
	if err != nil {
		return nil, err
	}
	defer seg.Release()
	err = resource.Abortable(func() (err error) { // an uploaded file can decode to any size
		found, err = segment.PartitionsOf(seg, t)
		return err
	})
	return found, err
}

// inputsOf returns the input files of a load, and copies the CSV settings of their source to opt.
func (n *Node) inputsOf(ctx context.Context, l *loads.FileLoad, opt *file.Options) (inputs []file.Input, err error) {
	if l.Files == nil {
		return file.Find(ctx, []string{l.Path}, *opt)
	}
	for _, f := range l.Files {
		in := file.Input{Path: f.Path, Format: file.Format(f.Format), Bytes: f.Bytes, Version: f.Version}
		if f.Source.URI != "" { // a segment uploaded by a client has no batch source
			place, err := n.sourceLocation(f.Source)
			if err != nil {
				return nil, err
			}
			in.Partitions = file.PartitionsBelow(place, f.Path)
		}
		inputs = append(inputs, in)
	}
	s := l.Files[0].Source // all sources of a table use the same CSV dialect
	if opt.Null = s.Null; s.Delimiter != "" {
		opt.Delimiter = s.Delimiter[0]
	}
	if s.Header != "" {
		opt.Header = strings.Split(s.Header, cmp.Or(s.Delimiter, ","))
	}
	return inputs, nil
}

// sourceLocation returns the directory or S3 prefix of a source. A local directory must be inside
// CopyDir, because anyone who may create a table chooses the path.
func (n *Node) sourceLocation(s schema.BatchSource) (string, error) {
	if strings.HasPrefix(s.URI, "s3://") {
		return strings.TrimSuffix(s.URI, "/") + "/", nil
	}
	return resolveInDir(n.cfg.CopyDir, strings.TrimPrefix(s.URI, "file://"))
}

// findFiles lists the files of a table's batch ingestion source, applying its include and exclude
// patterns.
func (n *Node) findFiles(ctx context.Context, s schema.BatchSource) (out []loads.BatchFile, err error) {
	place, err := n.sourceLocation(s)
	if err != nil {
		return nil, err
	}
	opt := file.Options{S3: n.s3Options(), Format: file.Format(s.Format)}
	opt.Stores = file.NewStores(opt.S3)
	defer opt.Stores.Close()
	inputs, err := file.Find(ctx, []string{place}, opt)
	if err != nil && !errors.Is(err, file.ErrNoFiles) {
		return nil, err
	}
	for _, in := range inputs {
		if s.Include != "" && !matches(s.Include, in.Path) || s.Exclude != "" && matches(s.Exclude, in.Path) {
			continue
		}
		marks, err := in.Fingerprints()
		if err != nil {
			return nil, err
		}
		out = append(out, loads.BatchFile{Source: s, Path: in.Path, Format: string(in.Format), Version: in.Version, Bytes: in.Bytes, Marks: marks})
	}
	return out, nil
}

// matches reports whether glob matches a path or its base name.
func matches(glob, name string) bool {
	return doublestar.MatchUnvalidated(glob, name) || doublestar.MatchUnvalidated(glob, path.Base(name))
}

// resolveInDir resolves location relative to dir. It rejects glob patterns and paths outside dir.
func resolveInDir(dir, location string) (string, error) {
	if dir == "" {
		return "", errors.New("the controller cannot read local files because --copy-dir is not set")
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if !filepath.IsAbs(location) {
		location = filepath.Join(dir, location)
	}
	if inside, err := filepath.Rel(dir, location); err != nil || !filepath.IsLocal(inside) || strings.ContainsAny(inside, "*?[{") {
		return "", fmt.Errorf("the controller can read local files only from a subdirectory of %s (--copy-dir)", dir)
	}
	return filepath.Clean(location), nil
}
