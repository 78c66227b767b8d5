package loads

import (
	"context"
	"errors"
	"iter"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
)

// FileLoad is a request to build segments from files.
type FileLoad struct {
	Table *pb.Table
	// Servers returns the servers that may build the segments, in order of preference.
	Servers func(context.Context) []*pb.Instance
	Load    string // load ID, included in segment names
	Dir     string // temporary directory for the output
	Path    string // a local path or an s3:// address
	// Format is the input format; "" infers it from the file name. The CSV options below are
	// detected if unset.
	Format    string
	Delimiter string
	Header    []string
	Null      string
	// Files, if not nil, is used instead of Path.
	Files []BatchFile
	// Name, if set, puts all rows into one segment with this name.
	Name string
	// Emit is called with each finished segment file, and is responsible for removing the file.
	Emit func(ctx context.Context, name, path string, crc uint32) error
}

// SetOptions applies Pinot's batch config map.
func (l *FileLoad) SetOptions(values map[string]string) error {
	known := map[string]func(string){
		"inputFormat":                       func(v string) { l.Format = strings.ToLower(v) },
		"recordReader.prop.delimiter":       func(v string) { l.Delimiter = v },
		"recordReader.prop.nullStringValue": func(v string) { l.Null = v },
		"recordReader.prop.header":          func(v string) { l.Header = []string{v} },
		"recordReader.prop.fileFormat":      func(string) {}, // ignored: the quoting style is detected automatically
		"input.fs.className":                func(string) {}, // ignored: the URI implies the file system
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		take, ok := known[key]
		if !ok {
			return api.Errorf(http.StatusUnprocessableEntity,
				"batchConfigMapStr: %q is not supported (supported keys: %s); S3 credentials come from the controller's environment",
				key, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
		take(values[key])
	}
	// The CSV header option is a single string. Split it into column names at the file's delimiter.
	if len(l.Header) == 1 {
		delimiter := l.Delimiter
		if delimiter == "" {
			delimiter = ","
		}
		l.Header = strings.Split(l.Header[0], delimiter)
	}
	return nil
}

// BuildAndCommit has a server build the segments of an open load, and commits the load.
func (mgr *Manager) BuildAndCommit(ctx context.Context, tab *pb.Table, l *pb.Load, load *FileLoad) (_ *pb.Load, names, unused []string, err error) {
	if names, unused, err = mgr.stageBuilt(ctx, tab, l, load); err != nil {
		mgr.Abort(proposer.ForCleanup(ctx), &pb.AbortLoad{Load: l.Id, Reason: err.Error()}) // if the abort fails, the load expires later
		return nil, nil, nil, err
	}
	if l, err = mgr.refresh(l); err != nil {
		return nil, nil, nil, err
	}
	l, err = mgr.Commit(ctx, l, uint64(len(names)), DefaultCommitWait)
	return l, names, unused, err
}

// buildServers returns the live servers that may build segments for a table. Only servers that may
// host the table qualify, so that neither its data nor the build work leaves its tenants. The order
// is random, to spread concurrent builds.
func buildServers(instances iter.Seq[*pb.Instance], observed map[string]members.Observation, rules *assign.Rules) (servers []*pb.Instance) {
	for in := range instances {
		hosts := slices.ContainsFunc(rules.Classes, func(c assign.Class) bool { return clusterstate.HasTag(in, c.Tag) })
		if hosts && in.Role == pb.Role_ROLE_SERVER && observed[in.Id].Writable() {
			servers = append(servers, in)
		}
	}
	rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	return servers
}

// stageBuilt has a server build segments, and stages them in an open load.
func (mgr *Manager) stageBuilt(ctx context.Context, tab *pb.Table, l *pb.Load, load *FileLoad) (names, unused []string, err error) {
	if load.Dir, err = os.MkdirTemp(mgr.UploadDir, "build-*"); err != nil {
		return nil, nil, err
	}
	defer os.RemoveAll(load.Dir)
	load.Load = strconv.FormatUint(l.Id, 10)
	rules, err := assign.RulesOf(tab)
	if err != nil {
		return nil, nil, err
	}
	load.Table = tab
	load.Servers = func(ctx context.Context) []*pb.Instance {
		return buildServers(mgr.Cluster.State().Instances(), mgr.Liveness.Observe(ctx), rules)
	}
	load.Emit = func(ctx context.Context, name, path string, crc uint32) error {
		defer os.Remove(path)
		f, err := mgr.TempFS.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		size, err := f.Size()
		if err != nil {
			return err
		}
		_, err = mgr.stageFile(ctx, tab, l, name, &Upload{file: f, Path: path, Size: size, CRC: crc})
		return err
	}
	names, unused, err = mgr.BuildFile(ctx, load)
	var ours *api.Error
	switch {
	// An api.Error already has a status code, so keep it. Any other error is attributed to invalid
	// input.
	case errors.As(err, &ours):
		return nil, nil, api.Errorf(ours.Code, "%v", err)
	case err != nil:
		return nil, nil, apierr.Invalid("%v", err)
	}
	return names, unused, nil
}
