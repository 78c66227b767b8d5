// Package simd selects SIMD implementations at run time. Packages register kernels, each with a
// portable scalar (Plain) version and variants for some instruction sets.
//
// A kernel initially uses the highest supported level, which keeps tests deterministic. Choose then
// benchmarks the variants, because SIMD can be slower on some processors.
package simd

import (
	"os"
	"slices"
	"strings"
	"time"
)

// Kernel is a hot loop with a scalar implementation and SIMD variants that produce the same
// results.
type Kernel struct {
	// Name identifies the kernel by its package and its loop.
	Name string
	// Levels lists the implemented levels in ascending order, starting with Plain.
	Levels []Level
	// Set activates a level. It must not run concurrently with the kernel.
	Set func(Level)
	// Run executes a fixed workload of at most a microsecond with the active variant.
	Run func()

	clock func() time.Duration // for tests; nil means the real clock
}

// Variant is a function's implementation for one level.
type Variant[F any] struct {
	level Level
	f     F
}

// For returns f as the variant for level l.
func For[F any](l Level, f F) Variant[F] { return Variant[F]{l, f} }

// Func returns a kernel that is called through *slot, which must hold the scalar version. Variants
// must be in ascending order.
func Func[F any](name string, slot *F, run func(), variants ...Variant[F]) Kernel {
	versions := map[Level]F{Plain: *slot}
	k := Kernel{Name: name, Levels: []Level{Plain}, Run: run, Set: func(l Level) { *slot = versions[l] }}
	for _, t := range variants {
		versions[t.level] = t.f
		k.Levels = append(k.Levels, t.level)
	}
	return k
}

// Switch returns a kernel whose callers branch on *slot and call the variant directly. Func calls
// through a function pointer instead, which makes the arguments escape to the heap.
func Switch(name string, slot *Level, run func(), variants ...Level) Kernel {
	return Kernel{Name: name, Levels: append([]Level{Plain}, variants...), Run: run, Set: func(l Level) { *slot = l }}
}

// Choice records which variant of a kernel is active.
type Choice struct {
	Name  string
	Level Level
	// Highest is the highest level that was available for the kernel.
	Highest Level
	// Gain is the speedup over the scalar version, or 0 if it was not measured.
	Gain float64
}

// registry holds the kernels of all packages and what was chosen for each. It
// is written by the packages' init functions and by Choose, before kernels run.
var registry struct {
	kernels []Kernel
	choices []Choice
}

// Register adds kernels and activates the highest level that the processor and ALLUVIUM_SIMD allow.
// Call it from init.
func Register(kernels ...Kernel) {
	limit, err := ParseLimit(os.Getenv("ALLUVIUM_SIMD"))
	if err != nil {
		// Use scalar code for now. Choose reports the invalid ALLUVIUM_SIMD value later.
		limit = Plain
	}
	for _, k := range kernels {
		k.Levels = slices.DeleteFunc(k.Levels, func(l Level) bool { return l > Highest() })
		registry.kernels = append(registry.kernels, k)
		registry.choices = append(registry.choices, k.use(limit))
	}
}

// Use activates the highest level up to limit, without benchmarking. It must not run concurrently
// with kernels.
func Use(limit Level) {
	for i, k := range registry.kernels {
		registry.choices[i] = k.use(limit)
	}
}

// With runs f under Use(limit), then restores the previous choices.
func With(limit Level, f func()) {
	before := slices.Clone(registry.choices)
	defer func() {
		for i, c := range before {
			registry.kernels[i].Set(c.Level)
		}
		registry.choices = before
	}()
	Use(limit)
	f()
}

func (k *Kernel) use(limit Level) Choice {
	levels := k.within(limit)
	l := levels[len(levels)-1]
	k.Set(l)
	return Choice{Name: k.Name, Level: l, Highest: l}
}

// within returns the kernel's implemented levels that do not exceed limit.
func (k *Kernel) within(limit Level) []Level {
	n := 0
	for n < len(k.Levels) && k.Levels[n] <= limit {
		n++
	}
	return k.Levels[:n]
}

// Choose benchmarks the kernels for a few milliseconds and activates the fastest variants. limit is
// parsed by ParseLimit. Call it before any kernel runs.
func Choose(limit string) error {
	highest, err := ParseLimit(limit)
	if err != nil {
		return err
	}
	for i, k := range registry.kernels {
		registry.choices[i] = k.choose(highest)
	}
	return nil
}

func (k *Kernel) choose(limit Level) Choice {
	levels := k.within(limit)
	best := Choice{Name: k.Name, Highest: levels[len(levels)-1]}
	if len(levels) > 1 {
		times := k.Time(levels, rounds)
		for i, l := range levels {
			if gain := float64(times[0]) / float64(times[i]); gain > best.Gain {
				best.Level, best.Gain = l, gain
			}
		}
	}
	k.Set(best.Level)
	return best
}

const (
	rounds = 24 // timing samples per variant
	runs   = 4  // kernel runs per sample
)

// Time returns each level's fastest sample. Samples are short so that some avoid preemption, and
// interleaved so that frequency scaling affects all levels equally. The last level stays active.
func (k *Kernel) Time(levels []Level, rounds int) []time.Duration {
	clock := k.clock
	if begin := time.Now(); clock == nil {
		clock = func() time.Duration { return time.Since(begin) }
	}
	best := make([]time.Duration, len(levels))
	for round := range rounds {
		for i, l := range levels {
			k.Set(l)
			start := clock()
			for range runs {
				k.Run()
			}
			if d := max(clock()-start, 1); round == 0 || d < best[i] {
				best[i] = d
			}
		}
	}
	return best
}

// Kernels returns all kernels.
func Kernels() []Kernel { return registry.kernels }

// Choices returns each kernel's active variant.
func Choices() []Choice { return registry.choices }

// Summary returns the highest active level, followed by the kernels that run below their highest
// available level, as in "avx2 except unpack64 plain".
func Summary() string {
	top := Plain
	var below []string
	for _, c := range registry.choices {
		top = max(top, c.Level)
		if c.Level < c.Highest {
			below = append(below, c.Name+" "+c.Level.String())
		}
	}
	if len(below) == 0 {
		return top.String()
	}
	return top.String() + " except " + strings.Join(below, ", ")
}
