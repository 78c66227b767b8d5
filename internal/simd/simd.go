// Package simd decides which loops run as vector instructions. Packages with
// such loops register them: each has a plain version, which runs everywhere,
// and twins for some levels of a processor's instructions. It knows nothing of
// what the loops do.
//
// From the start of a process each loop has the twin of the highest level that
// the processor has, so that tests always run the same. Choose then times them
// all and takes the fastest, since a twin may lose to its plain version on a
// processor that nobody has tried.
package simd

import (
	"os"
	"slices"
	"strings"
	"time"
)

// Kernel is a loop with several versions that give the same results.
type Kernel struct {
	// Name is made of the package and the loop.
	Name string
	// Levels are those that have a version, ascending, beginning with Plain.
	Levels []Level
	// Set puts the version of one of the levels in place. It must not run
	// beside callers of the loop.
	Set func(Level)
	// Run does a fixed piece of work with the version in place, a microsecond
	// or less.
	Run func()

	clock func() time.Duration // of tests; nil is the machine's
}

// Twin is the version of a function for a level.
type Twin[F any] struct {
	level Level
	f     F
}

// For returns the twin of a function for a level.
func For[F any](l Level, f F) Twin[F] { return Twin[F]{l, f} }

// Func returns a kernel that callers reach by a variable, which holds the plain
// version now. The twins ascend.
func Func[F any](name string, slot *F, run func(), twins ...Twin[F]) Kernel {
	versions := map[Level]F{Plain: *slot}
	k := Kernel{Name: name, Levels: []Level{Plain}, Run: run, Set: func(l Level) { *slot = versions[l] }}
	for _, t := range twins {
		versions[t.level] = t.f
		k.Levels = append(k.Levels, t.level)
	}
	return k
}

// Switch returns a kernel, or several that are alike, whose callers ask a
// variable for the level: called directly, their arguments do not escape.
func Switch(name string, slot *Level, run func(), twins ...Level) Kernel {
	return Kernel{Name: name, Levels: append([]Level{Plain}, twins...), Run: run, Set: func(l Level) { *slot = l }}
}

// Choice is the version of a kernel that was chosen.
type Choice struct {
	Name  string
	Level Level
	// Highest is the highest level that there was to choose from.
	Highest Level
	// Gain is how many times faster it is than the plain one, 0 when they were
	// not timed.
	Gain float64
}

// registry holds the kernels of all packages and what was chosen for each. It
// is written by the packages' init functions and by Choose, before kernels run.
var registry struct {
	kernels []Kernel
	choices []Choice
}

// Register adds kernels and puts those of the highest level in place that the
// processor has and ALLUVIUM_SIMD allows. It is called by init functions.
func Register(kernels ...Kernel) {
	limit, err := ParseLimit(os.Getenv("ALLUVIUM_SIMD"))
	if err != nil {
		limit = Plain // commands report the error, see Choose
	}
	for _, k := range kernels {
		k.Levels = slices.DeleteFunc(k.Levels, func(l Level) bool { return l > Highest() })
		registry.kernels = append(registry.kernels, k)
		registry.choices = append(registry.choices, k.use(limit))
	}
}

// Use puts the versions of the highest level up to a limit in place, however fast
// they are. Like Choose it must not run beside kernels.
func Use(limit Level) {
	for i, k := range registry.kernels {
		registry.choices[i] = k.use(limit)
	}
}

// With calls f with the versions of the highest level up to a limit in place, and
// puts back what was there.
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

// within returns the levels up to a limit.
func (k *Kernel) within(limit Level) []Level {
	n := 0
	for n < len(k.Levels) && k.Levels[n] <= limit {
		n++
	}
	return k.Levels[:n]
}

// Choose times the kernels and puts the fastest versions in place, which takes a
// few milliseconds. Limit is what ParseLimit takes. It must be called before
// kernels run.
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
	rounds = 24 // samples of each version
	runs   = 4  // runs in a sample
)

// Time returns the shortest of several samples of each level. They are so short
// that on a busy machine some are not interrupted, and taken in turn, so that a
// change of the processor's clock hits all alike. The last level stays in place.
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

// Choices returns the version of each kernel that is in place.
func Choices() []Choice { return registry.choices }

// Summary names the highest level in place and the kernels that stay below what
// the processor has for them: "avx2 but unpack64 plain".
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
