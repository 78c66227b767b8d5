package remotebuild_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/remotebuild"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/server/load"
)

var table = &pb.Table{
	Id:            1,
	Name:          "t",
	Type:          "OFFLINE",
	SchemaVersion: 1,
	Schema: clusterstate.MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[
		{"name":"id","dataType":"LONG"},{"name":"city","dataType":"STRING"},{"name":"long_dict","dataType":"LONG"}]}`),
	ConfigJson: []byte(`{"tableName":"t","tableType":"OFFLINE",
		"task":{"taskTypeConfigsMap":{"SegmentGenerationAndPushTask":{"maxNumRecordsPerSegment":"8000"}}}}`),
}

func serve(t *testing.T, g *grpc.Server) *pb.Instance {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go g.Serve(l)
	t.Cleanup(g.Stop)
	return &pb.Instance{Id: "Server_1", Build: "v1", GrpcAddr: l.Addr().String()}
}

func newServer(t *testing.T, run remotebuild.BuildFunc) (*pb.Instance, *grpc.Server) {
	g, dir := grpc.NewServer(grpc.WaitForHandlers(true)), t.TempDir()
	t.Cleanup(func() {
		g.GracefulStop()
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("the server left %v behind", left)
		}
	})
	pb.RegisterSegmentBuilderServer(g, &remotebuild.Service{Run: run, Dir: dir, DialOptions: api.DialOptions("")})
	return serve(t, g), g
}

func newClient(t *testing.T) *remotebuild.Client {
	g, c := grpc.NewServer(), &remotebuild.Client{DialOptions: api.DialOptions("")}
	pb.RegisterBuildInputsServer(g, c)
	c.Addr = serve(t, g).GrpcAddr
	return c
}

func on(c *remotebuild.Client, servers ...*pb.Instance) remotebuild.BuildFunc {
	return func(ctx context.Context, table *pb.Table, job remotebuild.Job, env remotebuild.Env) (remotebuild.Result, error) {
		return c.Build(ctx, func(context.Context) []*pb.Instance { return servers }, table, job, env)
	}
}

func jobOf(t *testing.T, name, content string) remotebuild.Job {
	dir := t.TempDir()
	path := filepath.Join(dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
		t.Fatal(err)
	}
	inputs, err := file.Find(t.Context(), []string{dir}, file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return remotebuild.Job{Inputs: inputs, Load: "7"}
}

type output struct {
	remotebuild.Result
	files []string
}

func run(t *testing.T, build remotebuild.BuildFunc, job remotebuild.Job, emitErr error) (o output, err error) {
	o.Result, err = build(t.Context(), table, job, remotebuild.Env{Dir: t.TempDir(), Emit: func(_ context.Context, name, path string, crc uint32) error {
		data, err := os.ReadFile(path)
		o.files = append(o.files, fmt.Sprint(name, crc, string(data)))
		return errors.Join(err, os.Remove(path), emitErr)
	}})
	return o, err
}

func TestRemoteBuildEqualsLocalBuild(t *testing.T) {
	local := load.NewJobRunner(nil).Run
	server, _ := newServer(t, local)
	remote := on(newClient(t), server)
	f := func(job remotebuild.Job, segments int) {
		t.Helper()
		want, wantErr := run(t, local, job, nil)
		got, err := run(t, remote, job, nil)
		if !reflect.DeepEqual(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) || len(got.files) != segments || errors.Is(err, api.ErrUnavailable) {
			t.Errorf("got %d files, %v, %v; want %d, %v, %v", len(got.files), got.Result, err, segments, want.Result, wantErr)
		}
	}
	random, rows := rand.New(rand.NewPCG(1, 2)), []byte("id,city,extra\n")
	for range 20_000 {
		rows = fmt.Appendf(rows, "%d,%x,1\n", random.Int64(), random.Int64())
	}
	f(jobOf(t, "a.csv", string(rows)+"x\xff,rejected,1\n"), 3)
	for _, city := range []string{"Oslo", "", "__HIVE_DEFAULT_PARTITION__"} {
		f(jobOf(t, "city="+city+"/a.json", `{"id":1}`), 1)
	}
	f(jobOf(t, "city%3Dx=y/a.json", `{"id":1}`), 1)
	f(jobOf(t, "empty.json", ""), 0)
	f(jobOf(t, "truncated.csv.gz", "\x1f\x8b\x08\x00"), 0)

	job := jobOf(t, "a.csv", "none!1\n")
	job.Name, job.Delimiter, job.Null, job.Header = "named", '!', "none", []string{"city", "id"}
	f(job, 1)
	job.Inputs[0].Path += ".missing"
	f(job, 0)

	job = jobOf(t, "a.parquet", "PAR1 has no valid footer PAR1")
	f(job, 0)
	job.Inputs[0].Bytes += 100 // the file has shrunk since it was listed
	f(job, 0)

	archive, err := os.ReadFile("../../ingest/pinotseg/testdata/few.tar.gz")
	if err != nil {
		t.Fatal(err)
	}
	f(jobOf(t, "a.tar.gz", string(archive)), 1)
}

func TestServerFailures(t *testing.T) {
	c, job := newClient(t), jobOf(t, "a.json", `{"id":1}`)
	f := func(emitErr, want error, message string, servers ...*pb.Instance) {
		t.Helper()
		if _, err := run(t, on(c, servers...), job, emitErr); !errors.Is(err, want) || !strings.Contains(fmt.Sprint(err), message) {
			t.Errorf("got %v, want %q", err, message)
		}
	}
	healthy, _ := newServer(t, load.NewJobRunner(nil).Run)
	f(nil, api.ErrUnavailable, "no server")
	f(nil, nil, "", &pb.Instance{GrpcAddr: "127.0.0.1:1"}, healthy)
	f(api.ErrConflict, api.ErrConflict, "segment t_", healthy)

	small, _ := newServer(t, load.NewJobRunner(resource.NewPool(1)).Run)
	f(nil, api.ErrUnavailable, "on Server_1: out of memory", small)

	crashing, g := newServer(t, func(ctx context.Context, table *pb.Table, job remotebuild.Job, env remotebuild.Env) (remotebuild.Result, error) {
		res, err := load.NewJobRunner(nil).Run(ctx, table, job, env)
		<-ctx.Done()
		return res, err
	})
	_, err := on(c, crashing, healthy)(t.Context(), table, job, remotebuild.Env{Dir: t.TempDir(), Emit: func(context.Context, string, string, uint32) error {
		g.Stop()
		return nil
	}})
	if !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("a server that stops after its first segment: got %v", err)
	}

	other := jobOf(t, "other.json", "{}").Inputs[0].Path
	prying, _ := newServer(t, func(ctx context.Context, _ *pb.Table, _ remotebuild.Job, env remotebuild.Env) (remotebuild.Result, error) {
		return remotebuild.Result{}, file.CopyRange(ctx, io.Discard, other, 0, -1, file.Options{Stores: env.Stores})
	})
	f(nil, api.ErrUnavailable, "not an input", prying)

	c.Addr = "127.0.0.1:1"
	f(nil, api.ErrUnavailable, "could not read input from the controller", healthy)
}

func TestBuildWaitsForServer(t *testing.T) {
	t.Parallel()
	c := newClient(t)
	c.Wait = time.Minute
	server, _ := newServer(t, load.NewJobRunner(nil).Run)
	var next []*pb.Instance
	servers := func(context.Context) (live []*pb.Instance) {
		live, next = next, []*pb.Instance{server}
		return live
	}
	if _, err := c.Build(t.Context(), servers, table, remotebuild.Job{}, remotebuild.Env{Dir: t.TempDir()}); err != nil {
		t.Error(err)
	}
}
