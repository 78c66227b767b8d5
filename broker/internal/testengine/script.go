package testengine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

// ddlCluster extends a Cluster with SQL objects (such as views and sequences) and roles, and
// applies DDL to them in autocommit mode. It cannot change permanent tables, so scripts write to
// temporary tables. It is not safe for concurrent use.
type ddlCluster struct {
	*Cluster
	objects  []*pb.SQLObject
	users    []*pb.User
	lastID   uint32
	changes  uint64
	overlays uint64
}

func (c *ddlCluster) Tables() ([]*schema.Table, uint64) {
	tables, version := c.Cluster.Tables()
	return tables, version + c.changes
}

func (c *ddlCluster) Objects() ([]*pb.SQLObject, []*plan.Virtual) {
	return slices.Clone(c.objects), nil
}
func (c *ddlCluster) Users() []*pb.User { return slices.Clone(c.users) }
func (c *ddlCluster) Abandon(string)    {}

func (c *ddlCluster) Define(_ context.Context, r *pb.DefineRequest) (*pb.DefineResponse, error) {
	if r.Check {
		return nil, errors.New("testengine: DDL in a transaction is not supported")
	}
	drop := func(id uint32) {
		c.objects = slices.DeleteFunc(c.objects, func(o *pb.SQLObject) bool { return o.Id == id })
	}
	c.changes++
	for _, cmd := range r.Commands {
		switch body := cmd.Body.(type) {
		case *pb.Command_PutObject:
			o := body.PutObject.Object
			if o.Id == 0 {
				c.lastID++
				o.Id = c.lastID
			}
			drop(o.Id)
			o.Version, o.Drawn = body.PutObject.ExpectedVersion+1, 0
			c.objects = append(c.objects, o)
		case *pb.Command_DeleteObject:
			drop(body.DeleteObject.Id)
		case *pb.Command_PutUser:
			c.users = slices.DeleteFunc(c.users, func(u *pb.User) bool { return u.Name == body.PutUser.User.Name })
			if !body.PutUser.Deleted {
				c.users = append(c.users, body.PutUser.User)
			}
		default:
			return nil, fmt.Errorf("testengine: %T is not supported", body)
		}
	}
	return &pb.DefineResponse{}, nil
}

func (c *ddlCluster) AllocateSequence(_ context.Context, id uint32, count uint64) (*pb.SQLObject, error) {
	for _, o := range c.objects {
		if o.Id == id {
			o.Drawn += count
			return o, nil
		}
	}
	return nil, api.ErrNotFound
}

func (c *ddlCluster) With(changes []*pb.Change, temps []*plan.Virtual) catalog.Reader {
	c.overlays++
	return catalog.New(&overlay{c, changes, temps, c.overlays})
}

// overlay is a ddlCluster with the temporary objects of a session.
type overlay struct {
	*ddlCluster
	views []*pb.Change
	temps []*plan.Virtual
	id    uint64
}

func (o *overlay) Tables() ([]*schema.Table, uint64) {
	tables, version := o.ddlCluster.Tables()
	return tables, o.id<<32 | version
}

func (o *overlay) Objects() ([]*pb.SQLObject, []*plan.Virtual) {
	objects := slices.Clone(o.objects)
	for _, c := range o.views {
		objects = append(objects, c.GetObject())
	}
	return objects, o.temps
}

// tempWriter implements only the txn.Writer methods that writes to temporary tables need.
type tempWriter struct{ txn.Writer }

func (tempWriter) Written(uint32) uint64   { return 0 }
func (tempWriter) AppliedDDLIndex() uint64 { return 0 }
func (tempWriter) Head() uint64            { return 0 }

// RunScript runs one statement per line in an administrator's session on a new cluster. The session
// can create temporary tables, roles, and objects other than permanent tables.
//
// A line can end with "=> outcome": the rows (cells separated by |, rows by a space), the command
// tag or the SQLSTATE. Any other line must succeed. COPY FROM STDIN is followed by "<< input", with
// semicolons for newlines.
func RunScript(t *testing.T, script string) {
	t.Helper()
	c := &ddlCluster{Cluster: New(t), lastID: 100}
	e := session.New(session.Config{Catalog: catalog.New(c), NewRunner: c.newRunner, Definer: c, Writer: tempWriter{}, Logger: slog.New(slog.DiscardHandler)})
	s, err := e.Open(session.Options{User: "admin", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		text, want, checked := strings.Cut(line, "=>")
		text, input, _ := strings.Cut(strings.TrimSpace(text), " << ")
		got, err := runLine(t.Context(), s, text, strings.ReplaceAll(input, ";", "\n"))
		if err != nil {
			s.Fail()
			got = sqlerr.Code(err)
		}
		if want = strings.TrimSpace(want); checked && got != want || !checked && err != nil {
			t.Errorf("%s: got %q (error: %v), want %q", text, got, err, want)
		}
	}
}

func runLine(ctx context.Context, s *session.Session, text, input string) (string, error) {
	parsed, err := s.Parse(text)
	if err != nil {
		return "", err
	}
	p, err := s.Prepare(ctx, &parsed[0], nil)
	if err != nil {
		return "", err
	}
	r, err := s.Execute(ctx, p, nil, session.ExecuteOptions{})
	if err != nil {
		return "", err
	}
	defer r.Close()
	if in := r.CopyIn(); in != nil {
		defer in.Close()
		if err = in.Write([]byte(input)); err == nil {
			err = in.Finish()
		}
	}
	if r.Columns() == nil {
		return r.Tag(0), err
	}
	var words []string
	for {
		b, err := r.Next()
		if b == nil {
			return strings.Join(words, " "), err
		}
		for i := range b.N {
			cells := make([]string, len(b.Cols))
			for c, v := range b.Cols {
				cells[c] = string(textio.FormatText(nil, r.FnContext(), v, i))
			}
			row := strings.Join(cells, "|")
			if opt := r.Copy(); opt != nil {
				row = string(bulk.NewCopyWriter(opt, r.FnContext(), r.Columns()).AppendRow(nil, b, i))
			}
			words = append(words, strings.Fields(row)...)
		}
	}
}
