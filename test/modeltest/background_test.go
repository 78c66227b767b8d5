package modeltest

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// requestSeal asks the node to seal the table's consuming segments, if it has any.
func (r *runner) requestSeal() error {
	consuming, err := r.value(otherSession, "SELECT count(*) FROM system.segments WHERE state = 'CONSUMING' AND "+r.segmentsOfTable())
	if err != nil || consuming == "0" {
		return err
	}
	var commit struct{ ForceCommitJobID string }
	if err := r.cluster.request("POST /tables/"+r.name+"/forceCommit", "", &commit); err != nil {
		return err
	}
	return poll(func() error {
		var status struct{ SegmentsYetToBeCommitted []string }
		err := r.cluster.request("GET /tables/forceCommitStatus/"+commit.ForceCommitJobID, "", &status)
		if err == nil && len(status.SegmentsYetToBeCommitted) > 0 {
			return fmt.Errorf("%w: segments %v are not sealed", errPending, status.SegmentsYetToBeCommitted)
		}
		return err
	})
}

func (r *runner) seal(step) error {
	r.comment("POST /tables/%s/forceCommit", r.name)
	r.coverage["seal"]++
	return r.requestSeal()
}

// awaitUploads waits until the table's sealed segments are in the deep store.
func (r *runner) awaitUploads() error {
	return r.await("SELECT count(*) = 0 FROM system.segments WHERE state IN ('ENDED', 'COMMITTED') AND " + r.segmentsOfTable())
}

// runTask runs a minion task to its end. ran is false if the task found nothing to do.
func (r *runner) runTask(kind string, settings map[string]string) (ran bool, err error) {
	// Tasks process only segments that have been uploaded to the deep store.
	if err := r.awaitUploads(); err != nil {
		return false, err
	}
	name := r.name
	if r.model == hybridModel {
		name += "_REALTIME"
	}
	body, err := json.Marshal(map[string]any{"type": kind, "table": name, "settings": settings})
	if err != nil {
		return false, err
	}
	var task struct {
		Job *struct{ ID, Status, Error string }
	}
	if err := r.cluster.request("POST /v1/tasks", string(body), &task); err != nil || task.Job == nil {
		return false, err
	}
	r.comment("POST /v1/tasks %s", body)
	r.disturb(change{})
	return true, poll(func() error {
		switch err := r.cluster.request("GET /v1/jobs/"+task.Job.ID, "", task.Job); {
		case err != nil || task.Job.Status == "DONE":
			return err
		case task.Job.Status == "RUNNING":
			return fmt.Errorf("%w: %s is still running: %s", errPending, kind, task.Job.Error)
		}
		return fmt.Errorf("%s is %s: %s", kind, task.Job.Status, task.Job.Error)
	})
}

// runInvisibleTask runs a task that must not change the result of any query.
func (r *runner) runInvisibleTask(st step, kind string, settings map[string]string) error {
	ran, err := r.runTask(kind, settings)
	if ran {
		r.coverage[st.op.name]++
	}
	return err
}

// mergeLevel returns the config of a MergeRollupTask level whose single time bucket covers all
// rows. Each step uses a new level name, so that segments from earlier merges are eligible again.
func mergeLevel(st step, mergeType string) map[string]string {
	level := fmt.Sprint("level", st.number)
	return map[string]string{level + ".mergeType": mergeType, level + ".bucketTimePeriod": "36500d", level + ".bufferTimePeriod": "0s"}
}

func (r *runner) merge(st step) error {
	if !r.hasTimeColumn {
		return r.runInvisibleTask(st, "MergeRollupTask", nil)
	}
	return r.runInvisibleTask(st, "MergeRollupTask", mergeLevel(st, "concat"))
}

func (r *runner) refresh(st step) error { return r.runInvisibleTask(st, "RefreshSegmentTask", nil) }

// rewrite moves the rows to other buckets, which no query may notice.
func (r *runner) rewrite(st step) error {
	// A transaction that has altered the table cannot continue after another change of its definition.
	if r.tx != nil && slices.ContainsFunc(r.tx.changes, func(c change) bool { return c.alteration != nil }) {
		r.tx.unspecified = true
	}
	sql := fmt.Sprintf("ALTER TABLE %s SET (buckets = %d)", r.name, pick(st.seed, "buckets", 1, 3, 4, 7))
	if r.model != temporalModel && !r.writable { // the table needs no rewrite, and can only gain buckets
		st.op = &operation{name: "add buckets"}
		return r.write(st, otherSession, statement{sql: sql, rejections: []string{sqlerr.FeatureNotSupported}})
	}
	return r.write(st, otherSession, statement{sql: sql})
}

// move moves the rows of the oldest unmoved day from the REALTIME table of a hybrid table to its
// OFFLINE table.
func (r *runner) move(st step) error {
	today := timeText(retainedYear, r.movedDays, 0)
	if !slices.ContainsFunc(r.committed.rows, func(row row) bool { return row.get(timeColumn) >= today }) {
		return nil
	}
	if err := r.seal(st); err != nil {
		return err
	}
	r.movedDays++
	r.coverage[st.op.name]++
	// Retry, because the task finds nothing to move until a server heartbeat has reported the new
	// consuming segments.
	return poll(func() error {
		ran, err := r.runTask("RealtimeToOfflineSegmentsTask", map[string]string{"bucketTimePeriod": "1d", "bufferTimePeriod": "1d"})
		if err == nil && !ran {
			return fmt.Errorf("%w: the task finds no rows to move", errPending)
		}
		return err
	})
}

// reindex waits until the server has built the table's current indexes for all sealed segments.
func (r *runner) reindex(st step) error {
	r.comment("wait until GET /segments/%s/needReload reports false", r.name)
	r.coverage[st.op.name]++
	return poll(func() error {
		var status struct{ NeedReload bool }
		err := r.cluster.request("GET /segments/"+r.name+"/needReload", "", &status)
		if err == nil && status.NeedReload {
			return fmt.Errorf("%w: the segments are not reindexed", errPending)
		}
		return err
	})
}

// hasPendingChanges reports whether the main session has an open transaction with uncommitted
// changes.
func (r *runner) hasPendingChanges() bool { return r.tx != nil && len(r.tx.changes) > 0 }

// catchUp makes later reads see the result of background work. Taking an advisory lock goes through
// the controller, which makes the broker catch up with the cluster state.
func (r *runner) catchUp() error {
	_, err := execute(r.sessions[otherSession], "SELECT pg_advisory_xact_lock(1)")
	return err
}

// readRows returns the committed rows of the node, after background work that may have changed them.
func (r *runner) readRows() (rows []row, err error) {
	if err := r.catchUp(); err != nil {
		return nil, err
	}
	columns := r.committed.columns
	result, err := r.exec(otherSession, selectRows(r.name, columns, everyRow).sql)
	for _, values := range result {
		next := row{values: map[int]string{}}
		for i, c := range columns {
			next.values[c.id] = values[i]
		}
		rows = append(rows, r.renew(next))
	}
	return rows, err
}

// rollup runs a rollup task, which may combine rows that are equal in every column except n. It
// checks that sum(n) is unchanged for each such group of rows.
func (r *runner) rollup(st step) error {
	if r.hasPendingChanges() {
		return nil
	}
	if err := r.seal(st); err != nil {
		return err
	}
	if ran, err := r.runTask("MergeRollupTask", mergeLevel(st, "rollup")); err != nil || !ran {
		return err
	}
	rows, err := r.readRows()
	if err != nil {
		return err
	}
	dimensions := filter(r.committed.columns, func(c column) bool { return c.id != numberColumn })
	sums := func(rows []row) (result []string) {
		for key, group := range groupBy(rows, func(r row) string { return r.format(dimensions) }) {
			_, sum, _ := strings.Cut(countAndSum(group), "|")
			result = append(result, key+" has the sum "+sum)
		}
		return result
	}
	if len(rows) < len(r.committed.rows) {
		r.coverage[st.op.name]++
	}
	err = compareBags(sums(rows), sums(r.committed.rows))
	r.committed.rows = rows
	return err
}

// expire runs retention once. It may remove expired rows, and must neither remove another row nor
// expose a superseded one.
func (r *runner) expire(st step) error {
	if r.hasPendingChanges() {
		return nil
	}
	if err := r.createOutlivingView(st); err != nil {
		return err
	}
	r.cluster.retention.Lock()
	defer r.cluster.retention.Unlock()
	days := int(time.Since(time.Date(cutoffYear, 1, 1, 0, 0, 0, 0, time.UTC)).Hours() / 24)
	if _, err := r.exec(otherSession, fmt.Sprintf("ALTER TABLE %s SET (retention = '%d days')", r.name, days)); err != nil {
		return err
	}
	r.disturb(change{})
	if err := r.request("POST /periodictask/run?taskname=RetentionManager", "", nil); err != nil {
		return err
	}
	if err := r.awaitRetention(); err != nil {
		return err
	}
	if _, err := r.exec(otherSession, fmt.Sprintf("ALTER TABLE %s SET (retention = '')", r.name)); err != nil {
		return err
	}
	if err := r.awaitRetention(); err != nil { // the periodic pass may have started another job
		return err
	}
	rows, err := r.readRows()
	if err != nil {
		return err
	}
	columns, cutoff := r.committed.columns, timeText(cutoffYear, 0, 0)
	got := project(rows, columns)
	present := groupBy(rows, func(r row) string { return r.format(columns) })
	remaining := filter(r.committed.rows, func(old row) bool {
		if old.get(timeColumn) >= cutoff {
			return true
		}
		if r.hasStream() && r.hasKey() {
			r.frozenKeys[old.get(idColumn)] = true
		}
		key := old.format(columns)
		if len(present[key]) == 0 {
			if r.hasOutlivingView && !old.tombstone {
				r.expired = append(r.expired, old)
				r.coverage["frozen row"]++
			}
			return old.tombstone
		}
		present[key] = present[key][1:]
		return true
	})
	if len(remaining) < len(r.committed.rows) {
		r.coverage[st.op.name]++
	}
	r.committed.rows = remaining
	if err := compareBags(got, project(r.committed.visible(), columns)); err != nil {
		return err
	}
	return r.checkOutlivingView()
}

// awaitRetention waits for the table's retention jobs, which run in the background if they freeze rows.
func (r *runner) awaitRetention() error {
	return poll(func() error {
		var list struct {
			Jobs []struct{ ID, Status, Error string }
		}
		err := r.cluster.request("GET /v1/jobs?kind="+schema.TaskRetention+"&table="+r.name, "", &list)
		for _, job := range list.Jobs {
			switch job.Status {
			case "RUNNING":
				return fmt.Errorf("%w: %s is still running: %s", errPending, job.ID, job.Error)
			case "FAILED":
				return fmt.Errorf("%s has failed: %s", job.ID, job.Error)
			}
		}
		return err
	})
}

// createOutlivingView sometimes creates a live materialized view that keeps the groups of expired rows, or
// extends its retention.
func (r *runner) createOutlivingView(st step) error {
	if !st.seed.chance("view", 60) {
		return nil
	}
	if r.hasOutlivingView {
		_, err := r.exec(otherSession, fmt.Sprintf("ALTER MATERIALIZED VIEW kept_%s SET (retention = '%d days')", r.name, 40_000+st.number))
		return err
	}
	_, err := r.exec(otherSession, fmt.Sprintf("CREATE MATERIALIZED VIEW kept_%s WITH (retention = '100 years') AS "+
		"SELECT time_bucket('30 min', ts) AS ts, id, count(*), sum(n) FROM %[1]s GROUP BY 1, 2", r.name))
	r.hasOutlivingView = err == nil
	if sqlState(err) == "0A000" && strings.Contains(err.Error(), "has no dictionary") {
		return nil
	}
	return err
}

// checkOutlivingView checks that the view counts each current row and each expired row once.
func (r *runner) checkOutlivingView() error {
	if !r.hasOutlivingView {
		return nil
	}
	groups := func(rows []row) (result []string) {
		// All times are whole hours, so each is the start of its bucket.
		for key, group := range groupBy(rows, func(r row) string { return r.get(timeColumn) + "|" + r.get(idColumn) }) {
			result = append(result, key+"|"+countAndSum(group))
		}
		return result
	}
	return r.check(otherSession, query{sql: "SELECT * FROM kept_" + r.name, eval: groups}, slices.Concat(r.committed.visible(), r.expired))
}

// deleteSegments deletes the oldest sealed segments through the HTTP API. Exactly their rows must
// disappear, and later writes must be free to use their keys.
func (r *runner) deleteSegments(st step) error {
	endsSnapshots := r.supersedes() || r.model == dedupModel
	if endsSnapshots && r.tx != nil {
		return nil
	}
	if err := errors.Join(r.seal(st), r.catchUp(), r.awaitUploads()); err != nil {
		return err
	}
	segments, err := execute(r.sessions[otherSession], "SELECT segment_name FROM system.segments "+
		"WHERE state = 'DURABLE' AND "+r.segmentsOfTable()+" ORDER BY substring(segment_name FROM '__\\d+__(\\d+)__')::int, 1") // by sequence number
	if err != nil || len(segments) == 0 {
		return err
	}
	var names []string
	for _, segment := range segments[:1+st.seed.intn("segments", len(segments))] {
		names = append(names, segment[0])
	}
	rows, err := r.rowsInSegments(names)
	if err != nil {
		return err
	}
	body, err := json.Marshal(names)
	if err != nil {
		return err
	}
	var response struct{ Warnings []string }
	if err := r.request("POST /segments/"+r.name+"/delete", string(body), &response); err != nil {
		return err
	}
	if len(response.Warnings) > 0 { // the request has timed out, for example because the server is still starting
		if err := r.await("SELECT count(*) = 0 FROM system.segments WHERE segment_name IN (" + join(names, ", ", quote) + ")"); err != nil {
			return err
		}
	}
	for _, old := range filter(r.committed.rows, func(r row) bool { return r.tombstone }) {
		if len(names) == len(segments) {
			rows = append(rows, old)
		} else { // no query shows which segment has a tombstone
			r.frozenKeys[old.get(idColumn)] = true
		}
	}
	if endsSnapshots {
		r.forgetSnapshots()
	}
	r.coverage[st.op.name]++
	return errors.Join(r.catchUp(), r.commit(otherSession, change{removed: rows}))
}

// rowsInSegments returns the visible rows of the model that the node stores in the named segments.
func (r *runner) rowsInSegments(names []string) (rows []row, err error) {
	columns := r.committed.columns
	if _, err := execute(r.sessions[otherSession], "SET dialect = pinot"); err != nil {
		return nil, err
	}
	stored, err := execute(r.sessions[otherSession], fmt.Sprintf("SELECT %s FROM %s WHERE $segmentName IN (%s) LIMIT 1000000",
		join(columns, ", ", columnName), r.name, join(names, ", ", quote)))
	if err != nil {
		return nil, err
	}
	candidates := groupBy(r.committed.visible(), func(r row) string { return r.format(columns) })
	for _, values := range stored {
		key := strings.Join(values, "|")
		if len(candidates[key]) == 0 {
			return nil, wrongResult("the segments have a row that the model lacks: " + key)
		}
		rows, candidates[key] = append(rows, candidates[key][0]), candidates[key][1:]
	}
	_, err = execute(r.sessions[otherSession], "RESET dialect")
	return rows, err
}

// forgetSnapshots stops later queries from reading the snapshots that were taken so far.
func (r *runner) forgetSnapshots() {
	r.history = slices.DeleteFunc(r.history, func(past pastState) bool { return strings.Contains(past.clause, "SNAPSHOT") })
}

// undrop drops the table and brings it back, which ends its earlier snapshots.
func (r *runner) undrop(st step) error {
	if r.tx != nil {
		return nil
	}
	_, err := r.exec(mainSession, "DROP TABLE "+r.name)
	if sqlState(err) == "2BP01" { // the table has a view, which would not come back
		return nil
	}
	if err == nil {
		_, err = r.exec(mainSession, "UNDROP TABLE "+r.name)
	}
	if err != nil {
		return err
	}
	r.forgetSnapshots()
	r.coverage[st.op.name]++
	return nil
}

// restart stops the node and starts it again. An open transaction is lost.
func (r *runner) restart(st step) error {
	r.comment("restart the node")
	r.disconnect()
	r.tx = nil
	if err := r.cluster.awaitRestart(); err != nil {
		return err
	}
	r.coverage[st.op.name]++
	return r.connect()
}
