package file

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
)

func parquetRecords(ctx context.Context, in Input, opt Options, each EachRecord) error {
	p, err := OpenParquet(ctx, in, nil, opt)
	if err != nil {
		return err
	}
	defer p.Close()
	row := p.file.root.valueType()
	if row.Unreadable != nil {
		return row.Unreadable
	}
	for group := range p.file.groups {
		if err := p.groupRecords(ctx, group, &ingest.FileInfo{Row: row, Partitions: in.Partitions}, each); err != nil {
			return err
		}
	}
	return nil
}

// groupRecords emits the rows of a row group. Records do not depend on a table, so every column is
// read. A column that turns out to be unsupported or too large is omitted from the rest of the row
// group and marked as unreadable, which rejects the rows only in a table that uses the column.
func (p *ParquetFile) groupRecords(ctx context.Context, group int, info *ingest.FileInfo, each EachRecord) (err error) {
	memory := newReservation(ctx, p.opt.pool)
	defer memory.release()
	columns, pages := make([]*assembler, len(p.file.root.children)), p.in.pageBudget(memory)
	readable := 0
	omit := func(i int, cause error) error {
		if columns[i], readable = nil, readable-1; readable == 0 || !errors.Is(cause, ErrUnsupported) {
			return cause
		}
		fields := slices.Clone(info.Row.Fields) // Earlier records still refer to info.
		fields[i].Type = &ingest.ValueType{Unreadable: cause}
		info = &ingest.FileInfo{Row: &ingest.ValueType{Fields: fields}, Partitions: info.Partitions}
		return nil
	}
	for _, n := range p.file.root.children {
		if n.unsupported == nil {
			readable++
		}
	}
	for i, n := range p.file.root.children {
		if n.unsupported != nil {
			continue
		}
		var openErr error
		if columns[i], openErr = p.file.newAssembler(ctx, group, n, pages, p.in.recordLimit()); openErr != nil {
			if err := omit(i, openErr); err != nil {
				return err
			}
		}
	}
	var record []byte
	for range p.file.groups[group] {
		record = append(record[:0], '{')
		rowFault := ""
		for i, a := range columns {
			if a == nil {
				continue
			}
			longer, fault, err := a.appendRow(ctx, append(comma(record, len(record) > 1), a.jsonKey()...))
			if err == nil {
				record, rowFault = longer, cmp.Or(rowFault, fault)
				continue
			}
			a.release()
			if err := omit(i, err); err != nil {
				return err
			}
		}
		record = append(record, '}')
		if err := each(ingest.Record{Value: record, RejectReason: rowFault, File: info}); err != nil {
			return err
		}
	}
	for _, a := range columns {
		if a != nil {
			err = cmp.Or(err, a.checkEnd())
		}
	}
	return err
}
