package file

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
)

func parquetRecords(ctx context.Context, in Input, opt Options, each EachRecord) error {
	p, err := OpenParquet(ctx, in, nil, opt)
	if err != nil {
		return err
	}
	defer p.Close()
	row := p.file.Root.ValueType()
	if row.Unreadable != nil {
		return row.Unreadable
	}
	for group := range p.file.Groups {
		if err := p.groupRecords(ctx, group, &ingest.FileInfo{Row: row, Partitions: in.Partitions}, each); err != nil {
			return err
		}
	}
	return nil
}

// groupRecords emits the rows of a row group as JSON records. It does not know the table's schema,
// so it reads every column. A column that turns out to be unsupported or too large is omitted from
// the rest of the row group and marked as unreadable. Only a table that uses the column then
// rejects those rows.
func (p *ParquetFile) groupRecords(ctx context.Context, group int, info *ingest.FileInfo, each EachRecord) (err error) {
	memory := newReservation(ctx, p.opt.pool)
	defer memory.Release()
	columns, pages := make([]*parquetAssembler, len(p.file.Root.Children)), p.in.pageBudget(memory)
	omit := func(i int, cause error) error {
		// Copy before modifying, because records that were already emitted still refer to info.
		fields := slices.Clone(info.Row.Fields)
		columns[i], fields[i].Type = nil, &ingest.ValueType{Unreadable: cause}
		info = &ingest.FileInfo{Row: &ingest.ValueType{Fields: fields}, Partitions: info.Partitions}
		if !errors.Is(cause, ErrUnsupported) || !slices.ContainsFunc(fields, func(f ingest.FieldType) bool { return f.Type.Unreadable == nil }) {
			return cause
		}
		return nil
	}
	for i, n := range p.file.Root.Children {
		if n.Unsupported != nil {
			continue
		}
		var openErr error
		if columns[i], openErr = p.file.NewAssembler(ctx, group, n, pages, p.in.recordLimit()); openErr != nil {
			if err := omit(i, openErr); err != nil {
				return err
			}
		}
	}
	var record []byte
	for range p.file.Groups[group] {
		record = append(record[:0], '{')
		rowFault := ""
		for i, a := range columns {
			if a == nil {
				continue
			}
			longer, fault, err := a.AppendRow(ctx, append(decode.AppendComma(record, len(record) > 1), a.JSONKey()...))
			if err == nil {
				record, rowFault = longer, cmp.Or(rowFault, fault)
				continue
			}
			a.Release()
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
			err = cmp.Or(err, a.CheckEnd())
		}
	}
	return err
}
