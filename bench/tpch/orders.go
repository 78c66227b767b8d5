package tpch

import (
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Dates in days since 1970. lastOrder is early enough for all line items to be received within
// 1998. A line item that ships after currentDay has the status "open".
var (
	firstOrder = day(1992, 1, 1)
	lastOrder  = day(1998, 8, 2)
	currentDay = day(1995, 6, 17)
)

func day(y int, m time.Month, d int) int32 {
	return int32(time.Date(y, m, d, 0, 0, 0, 0, time.UTC).Unix() / 86400)
}

// maxLines is the maximum number of line items per order.
const maxLines = 7

// order is an order with its line items.
type order struct {
	key      int64
	customer int
	date     int32
	total    int64
	lines    [maxLines]line
	n        int // number of line items
}

type line struct {
	part, supplier            int
	quantity, discount, tax   int64 // discount and tax in hundredths
	price                     int64
	shipped, commit, received int32
	returned                  string
}

func (l *line) status() string {
	if l.shipped > currentDay {
		return "O"
	}
	return "F"
}

// lineCount returns the number of line items of an order. It must consume the first value of the
// order's random generator, so that scale.lines can count the line items without generating them.
func lineCount(r *data.Rand) int { return r.Between(1, maxLines) }

// lines returns the total number of line items in all orders.
func (s *scale) lines() int {
	n := 0
	for i := range s.orders {
		r := random(seedOrder, i)
		n += lineCount(&r)
	}
	return n
}

// order generates order i into o. As in the specification, only 8 of every 32 order keys are used,
// and a third of the customers have no orders.
func (s *scale) order(o *order, i int) {
	r := random(seedOrder, i)
	o.n = lineCount(&r)
	o.key = int64(i/8*32 + i%8 + 1)
	for o.customer = 0; o.customer%3 == 0; {
		o.customer = r.Between(1, s.customers)
	}
	o.date = firstOrder + int32(r.Below(int(lastOrder-firstOrder)+1))
	o.total = 0
	for k := range o.n {
		l := &o.lines[k]
		s.line(l, &r, o.date)
		o.total += l.price * (100 - l.discount) / 100 * (100 + l.tax) / 100
	}
}

func (s *scale) line(l *line, r *data.Rand, ordered int32) {
	l.part = r.Between(1, s.parts)
	l.supplier = s.supplierOf(l.part, r.Below(suppliersOfPart))
	l.quantity, l.discount, l.tax = int64(r.Between(1, 50)), int64(r.Below(11)), int64(r.Below(9))
	l.price = l.quantity * retailPrice(l.part)
	l.shipped = ordered + int32(r.Between(1, 121))
	l.commit = ordered + int32(r.Between(30, 90))
	l.received = l.shipped + int32(r.Between(1, 30))
	l.returned = "N"
	if l.received <= currentDay {
		l.returned = []string{"R", "A"}[r.Below(2)]
	}
}

// status returns o_orderstatus: F or O if all line items have that status, and P otherwise.
func (o *order) status() string {
	first := o.lines[0].status()
	for k := range o.n {
		if o.lines[k].status() != first {
			return "P"
		}
	}
	return first
}

func ordersFields(s *schema.Schema) {
	data.Fields(s, schema.Int64, schema.Dimension, "o_orderkey")
	data.Fields(s, schema.Int32, schema.Dimension, "o_custkey")
	data.Fields(s, schema.Text, schema.Dimension, "o_orderstatus")
	data.Fields(s, money, schema.Metric, "o_totalprice")
	data.Fields(s, schema.Date, schema.DateTime, "o_orderdate")
	data.Fields(s, schema.Text, schema.Dimension, "o_orderpriority", "o_clerk")
	data.Fields(s, schema.Int32, schema.Dimension, "o_shippriority")
	data.Fields(s, schema.Text, schema.Dimension, "o_comment")
}

func (s *scale) writeOrder(w *data.Writer, i int) {
	var o order
	s.order(&o, i)
	r := random(seedOrderText, i)
	w.Long(o.key)
	w.Int(int32(o.customer))
	w.Text(o.status())
	w.Long(o.total)
	w.Int(o.date)
	w.Text(priorities[r.Below(len(priorities))])
	w.Text(fmt.Sprintf("Clerk#%09d", r.Between(1, s.clerks)))
	w.Int(0)
	w.Bytes(comment(&r, 19, 78))
}

func lineitemFields(s *schema.Schema) {
	data.Fields(s, schema.Int64, schema.Dimension, "l_orderkey")
	data.Fields(s, schema.Int32, schema.Dimension, "l_partkey", "l_suppkey", "l_linenumber")
	data.Fields(s, money, schema.Metric, "l_quantity", "l_extendedprice", "l_discount", "l_tax")
	data.Fields(s, schema.Text, schema.Dimension, "l_returnflag", "l_linestatus")
	data.Fields(s, schema.Date, schema.DateTime, "l_shipdate", "l_commitdate", "l_receiptdate")
	data.Fields(s, schema.Text, schema.Dimension, "l_shipinstruct", "l_shipmode", "l_comment")
}

// lineWriter generates the rows of lineitem, one order at a time.
type lineWriter struct {
	*scale
	order order
	next  int // index of the next order
	at    int // position in the current order's line items
}

func (l *lineWriter) write(w *data.Writer, i int) {
	if l.at == l.order.n {
		l.scale.order(&l.order, l.next)
		l.next++
		l.at = 0
	}
	x := &l.order.lines[l.at]
	l.at++
	r := random(seedLineText, i)
	w.Long(l.order.key)
	w.Int(int32(x.part))
	w.Int(int32(x.supplier))
	w.Int(int32(l.at))
	w.Long(100 * x.quantity)
	w.Long(x.price)
	w.Long(x.discount)
	w.Long(x.tax)
	w.Text(x.returned)
	w.Text(x.status())
	w.Int(x.shipped)
	w.Int(x.commit)
	w.Int(x.received)
	w.Text(shipOrders[r.Below(len(shipOrders))])
	w.Text(shipModes[r.Below(len(shipModes))])
	w.Bytes(comment(&r, 10, 43))
}
