// Package demo generates the data of the examples, and produces it to an embedded stream or to real
// Kafka and Kinesis. StartLive runs the live demo of a standalone process.
package demo

import (
	"math"
	"math/bits"
	"strconv"
	"time"
)

// Generator generates shop events with Zipf-distributed users and products. The same seed and times
// yield the same events. It is not safe for concurrent use.
type Generator struct {
	rng      uint64
	users    zipf
	products zipf
	second   int64  // the Unix second that clock was formatted for
	clock    []byte // timestamp text shared by all events of one second
	// demand is the probability, for each department, that a randomly picked product is accepted
	// during the current second.
	demand [len(departments)]float64
}

type product struct {
	name, kind string
	department int // index in departments
}

// departments gives each department its own price range and demand cycle, so that charts of the
// events vary over time although the event rate is constant.
var departments = [...]struct {
	name               string
	minPrice, maxPrice int
	cycleSeconds       int64
}{
	{"Home", 30, 120, 47}, {"Clothing", 15, 70, 29}, {"Computers", 90, 150, 71},
	{"Sports", 40, 140, 19}, {"Toys", 10, 50, 37}, {"Beauty", 10, 35, 101},
}

var (
	adjectives = []string{"Rustic", "Sleek", "Ergonomic", "Handmade", "Refined", "Practical", "Fantastic", "Intelligent"}
	kinds      = []struct {
		kind       string
		department int
	}{
		{"Chair", 0}, {"Table", 0}, {"Lamp", 0}, {"Shirt", 1}, {"Shoes", 1},
		{"Hat", 1}, {"Keyboard", 2}, {"Mouse", 2}, {"Monitor", 2},
		{"Ball", 3}, {"Bike", 3}, {"Car", 4}, {"Puzzle", 4}, {"Soap", 5}, {"Towels", 5},
	}
	colors    = []string{"red", "blue", "green", "black", "white", "silver", "gold", "violet", "orange", "teal"}
	campaigns = []string{"NONE", "NONE", "NONE", "NONE", "NONE", "NONE", "BlackFriday", "BlackFriday", "10Percent"}
	products  = makeProducts()
)

func makeProducts() []product {
	var out []product
	for _, a := range adjectives {
		for _, k := range kinds {
			out = append(out, product{a + " " + k.kind, k.kind, k.department})
		}
	}
	return out
}

// users is the number of user ids, 1..users.
const users = 100

// NewGenerator returns a generator.
func NewGenerator(seed uint64) *Generator {
	return &Generator{rng: seed, users: newZipf(users, 0.9), products: newZipf(len(products), 0.8)}
}

// next returns the next pseudorandom number, using SplitMix64.
func (g *Generator) next() uint64 {
	g.rng += 0x9e3779b97f4a7c15
	z := g.rng
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

func (g *Generator) below(n int) int {
	hi, _ := bits.Mul64(g.next(), uint64(n))
	return int(hi)
}

func (g *Generator) fraction() float64 { return float64(g.next()>>11) / (1 << 53) }

// AppendEvent appends one event as JSON. The timestamp uses a 12-hour clock without AM or PM, like
// the feed that the example imitates.
func (g *Generator) AppendEvent(dst []byte, now time.Time) []byte {
	g.advance(now)
	p := &products[g.products.pick(g.fraction())]
	for g.fraction() > g.demand[p.department] {
		p = &products[g.products.pick(g.fraction())]
	}
	d := &departments[p.department]
	dst = append(dst, `{"userID":"`...)
	dst = strconv.AppendInt(dst, int64(g.users.pick(g.fraction())+1), 10)
	dst = append(dst, `","productName":"`...)
	dst = append(dst, p.name...)
	dst = append(dst, `","color":"`...)
	dst = append(dst, colors[g.below(len(colors))]...)
	dst = append(dst, `","department":"`...)
	dst = append(dst, d.name...)
	dst = append(dst, `","product":"`...)
	dst = append(dst, p.kind...)
	dst = append(dst, `","campaign":"`...)
	dst = append(dst, campaigns[g.below(len(campaigns))]...)
	dst = append(dst, `","price":`...)
	dst = strconv.AppendInt(dst, int64(d.minPrice+g.below(d.maxPrice-d.minPrice+1)), 10)
	dst = append(dst, `,"creationTimestamp":"`...)
	dst = append(dst, g.clock...)
	return append(dst, `"}`...)
}

// advance updates the state that changes once per second.
func (g *Generator) advance(now time.Time) {
	if sec := now.Unix(); sec != g.second || len(g.clock) == 0 {
		g.second = sec
		g.clock = now.UTC().AppendFormat(g.clock[:0], "2006-01-02 03:04:05")
		for i, d := range departments {
			phase := float64(sec%d.cycleSeconds) / float64(d.cycleSeconds)
			g.demand[i] = 0.65 + 0.35*math.Sin(2*math.Pi*phase)
		}
	}
}

// zipf samples ranks with a probability proportional to rank^-s, using a cumulative distribution
// table.
type zipf struct{ cumulated []float64 }

func newZipf(n int, s float64) zipf {
	z := zipf{make([]float64, n)}
	sum := 0.0
	for i := range n {
		sum += math.Pow(float64(i+1), -s)
		z.cumulated[i] = sum
	}
	for i := range z.cumulated {
		z.cumulated[i] /= sum
	}
	return z
}

// pick returns the rank, from 0, for a number in [0, 1).
func (z zipf) pick(f float64) int {
	lo, hi := 0, len(z.cumulated)-1
	for lo < hi {
		if mid := (lo + hi) / 2; z.cumulated[mid] <= f {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}
