//go:build integration

package clustertest

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
)

var storedShape = flag.String("hostile-shape", "", "run only the stored shapes whose names contain this text")

// liveSchemas is the number of stored shapes whose objects exist at a time. Their segments are built and
// merged while later shapes run.
const liveSchemas = 6

// maxShapeTime is the time after which a stored shape starts no further step. Some have hundreds.
const maxShapeTime = 45 * time.Second

// runStoredShapes runs random shapes as a user who may create objects, each in a new schema.
func (a *attack) runStoredShapes(ctx context.Context, rng *rand.Rand) {
	shapes := slices.DeleteFunc(slices.Clone(hostile.StoredShapes), func(s hostile.Shape) bool { return !strings.Contains(s.Name, *storedShape) })
	if len(shapes) == 0 {
		a.fail(ctx, "no stored shape has %q in its name", *storedShape)
		return
	}
	for n := 0; ctx.Err() == nil; n++ {
		shape, schema := hostile.Pick(rng, shapes), fmt.Sprint("s", n%liveSchemas)
		text := shape.Random(rng)
		a.begin(-3, shape.Name, text)
		// A failure can come much later.
		a.t.Logf("%s: schema %s gets %s (%d bytes), peak so far %d MiB", time.Now().Format(time.TimeOnly), schema, shape.Name, len(text), a.peakBytes.Load()>>20)
		if err := a.runStoredShape(ctx, schema, text); err != nil {
			a.fail(ctx, "%s: %v", shape.Name, err)
		}
	}
}

func (a *attack) runStoredShape(ctx context.Context, schema, text string) error {
	conn, err := a.login(ctx, "owner")
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	recreateSchema(ctx, conn, schema)
	start := time.Now()
	for step := range strings.SplitSeq(text, hostile.Then) {
		if time.Since(start) > maxShapeTime {
			break
		}
		if body, ok := strings.CutPrefix(step, hostile.Post); ok {
			err = a.send(ctx, "owner", http.MethodPost, "http://"+a.addr("broker")+"/v1/tables/"+schema+".t/rows", "application/x-ndjson", body)
		} else {
			err = runShape(ctx, conn, step)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// recreateSchema makes an empty schema the session's default. It purges the dropped tables, so that the
// limit on an owner's definitions does not reject later shapes. A statement that fails under the load only
// makes a shape less effective.
func recreateSchema(ctx context.Context, conn *pgconn.PgConn, schema string) {
	for _, sql := range []string{"DROP SCHEMA IF EXISTS %s CASCADE", "CREATE SCHEMA %s", "SET search_path = %s"} {
		_ = execWithin(ctx, conn, fmt.Sprintf(sql, schema))
	}
	for _, row := range conn.ExecParams(ctx, "SELECT DISTINCT table_name FROM system.dropped_tables", nil, nil, nil, nil).Read().Rows {
		_ = execWithin(ctx, conn, "PURGE DROPPED TABLE "+string(row[0]))
	}
}
