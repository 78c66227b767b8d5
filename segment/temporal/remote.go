package temporal

import "github.com/alluviumdb/alluvium/segment"

// fetchRows is the number of rows of a remote segment that are fetched together for indexing.
const fetchRows = 16 * segment.BlockRows

// withFetched calls f while the documents [from, to) of the given columns are in memory. Without
// it, f would fetch the blocks of a remote segment one at a time, possibly while it holds a lock.
func withFetched(seg segment.Segment, columns []uint32, from, to uint32, f func() error) error {
	remote := segment.RemoteOf(seg)
	if remote == nil {
		return f()
	}
	rows := make([]segment.Rows, len(columns))
	for i, id := range columns {
		rows[i] = segment.Rows{Column: id, Docs: []segment.DocRange{{From: from, To: to}}}
	}
	fetched := remote.Fetch(rows)
	defer fetched.Release()
	if err := fetched.Wait(); err != nil {
		return err
	}
	return f()
}

// unload unpins the dictionaries that reads of a remote segment have loaded.
func unload(seg segment.Segment) {
	if remote := segment.RemoteOf(seg); remote != nil {
		remote.Unload()
	}
}

// extend adds documents of seg to the index x until it covers the first n. For a remote segment, it
// fetches the key and valid-time columns fetchRows rows at a time.
func (r *resolver) extend(x *index, seg segment.Segment, n uint32) error {
	defer unload(seg)
	c := &r.t.cols
	columns := append([]uint32{c.From, c.To}, c.Key...)
	for from := x.len(); from < n; from = x.len() {
		if err := r.canceled(); err != nil {
			return err
		}
		to := from + min(n-from, fetchRows)
		if err := withFetched(seg, columns, from, to, func() error { return x.extend(r, seg, to) }); err != nil {
			return err
		}
	}
	return nil
}

// remoteView is a view of a remote segment that lets the executor prefetch, account for and unload
// the segment's data.
type remoteView struct {
	segment.Remote
	view *view
}

// asOutput returns v as a segment.Remote if the underlying segment is remote, and v itself
// otherwise. A query may call Expect only once on a remote segment, so at most one output segment
// per source may be a segment.Remote.
func (v *view) asOutput() segment.Segment {
	if remote := segment.RemoteOf(v.of); remote != nil {
		return &remoteView{remote, v}
	}
	return v
}

// Metadata implements segment.Segment.
func (v *remoteView) Metadata() *segment.Metadata { return v.view.Metadata() }

// NumDocs implements segment.Segment.
func (v *remoteView) NumDocs() uint32 { return v.view.NumDocs() }

// Column implements segment.Segment.
func (v *remoteView) Column(id uint32) (segment.Column, error) { return v.view.Column(id) }

// Expect implements segment.Remote.
func (v *remoteView) Expect(n segment.Needs) int64 {
	if v.view.docs != nil {
		// A view that selects documents does not expose the segment's indexes, so they need not be
		// fetched.
		n.Searched, n.Ordered = nil, nil
	}
	return v.Remote.Expect(n)
}

// Fetch implements segment.Remote.
func (v *remoteView) Fetch(rows []segment.Rows) segment.Prefetch {
	if v.view.docs == nil {
		return v.Remote.Fetch(rows)
	}
	stored := make([]segment.Rows, len(rows))
	for i, r := range rows {
		stored[i] = segment.Rows{Column: r.Column, Docs: storedRanges(v.view.docs, r.Docs)}
	}
	return v.Remote.Fetch(stored)
}

// storedRanges maps row ranges of a view to document ranges of the underlying segment. docs lists
// the view's documents in ascending order. Nearby documents are coalesced into one range.
func storedRanges(docs []uint32, ranges []segment.DocRange) (out []segment.DocRange) {
	const near = 512
	for _, r := range ranges {
		for _, d := range docs[r.From:min(int(r.To), len(docs))] {
			if n := len(out); n > 0 && out[n-1].From <= d && d < out[n-1].To+near {
				out[n-1].To = max(out[n-1].To, d+1)
			} else {
				out = append(out, segment.DocRange{From: d, To: d + 1})
			}
		}
	}
	return out
}
