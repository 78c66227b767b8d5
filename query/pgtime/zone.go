package pgtime

import (
	_ "embed" // for zoneNames
	"encoding/binary"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/timetext"
	"github.com/alluviumdb/alluvium/query/internal/ascii"
)

// zones caches locations by their name and by its lower-case form. Offsets can be spelled in
// countless ways, so it stops growing after maxCachedZones names.
var (
	zones     sync.Map // string -> *time.Location
	zoneCount atomic.Int32
)

const maxCachedZones, maxCachedZoneBytes = 4096, 64

// maxZoneBytes is PostgreSQL's limit for the name of a zone, which can be printed with every timestamp.
const maxZoneBytes = 255

//go:embed zone_names.txt
var zoneNames string

// ZoneNames lists the zones of the IANA database, which package time cannot enumerate. It is
// read-only. TestZoneNames compares it with the database of the Go distribution.
var ZoneNames = strings.Fields(zoneNames)

// DaylightAbbreviations lists the Abbreviations that stand for daylight saving time. It is read-only.
var DaylightAbbreviations = strings.Fields("WEST BST CEST MESZ EEST AEDT NZDT EDT CDT MDT PDT AKDT ADT NDT")

// Abbreviations maps the common zone abbreviations of PostgreSQL's default set to seconds east of
// UTC. It is read-only.
var Abbreviations = map[string]int{
	"UTC": 0, "UT": 0, "GMT": 0, "Z": 0, "ZULU": 0, "WET": 0, "WEST": 3600, "BST": 3600,
	"CET": 3600, "CEST": 7200, "MEZ": 3600, "MESZ": 7200, "EET": 7200, "EEST": 10800, "MSK": 10800,
	"IST": 7200, "JST": 32400, "KST": 32400, "HKT": 28800, "SGT": 28800, "AWST": 28800,
	"AEST": 36000, "AEDT": 39600, "ACST": 34200, "NZST": 43200, "NZDT": 46800, "SAST": 7200,
	"EST": -18000, "EDT": -14400, "CST": -21600, "CDT": -18000, "MST": -25200, "MDT": -21600,
	"PST": -28800, "PDT": -25200, "AKST": -32400, "AKDT": -28800, "HST": -36000,
	"AST": -14400, "ADT": -10800, "NST": -12600, "NDT": -9000, "BRT": -10800, "ART": -10800, "CLT": -10800,
}

// rareAbbreviations are the other abbreviations that PostgreSQL accepts by default.
var rareAbbreviations = strings.Fields(`
	ACDT ACSST ACT ACWST AESST AFT ALMST ALMT AMST AMT ANAST ANAT ARST AWSST AZOST AZOT AZST AZT
	BDST BDT BNT BORT BOT BRA BRST BTT CADT CAST CCT CETDST CHADT CHAST CHUT CKT CLST COT CXT DAVT
	DDUT EASST EAST EAT EETDST EGST EGT FET FJST FJT FKST FKT FNST FNT GALT GAMT GEST GET GFT GILT
	GYT ICT IDT IOT IRKST IRKT IRT JAYT KDT KGST KGT KOST KRAST KRAT LHDT LHST LIGT LINT LKT MAGST
	MAGT MART MAWT MEST METDST MHT MMT MPT MSD MUST MUT MVT MYT NFT NOVST NOVT NPT NUT NZT OMSST
	OMST PET PETST PETT PGT PHT PKST PKT PMDT PMST PONT PWT PYST PYT RET SADT SCT TAHT TFT TJT TKT
	TMT TOT TRUT TVT ULAST ULAT UYST UYT UZST UZT VET VLAST VLAT VOLT VUT WADT WAKT WAST WAT WDT
	WETDST WFT WGST WGT XJT YAKST YAKT YAPT YEKST YEKT`)

// UnsupportedAbbreviation returns an error with SQLSTATE 0A000 if name is a time zone abbreviation
// that PostgreSQL accepts but Alluvium does not implement. Otherwise it returns nil.
func UnsupportedAbbreviation(name string) error {
	if name = strings.ToUpper(name); slices.Contains(rareAbbreviations, name) {
		return sqlerr.Unsupported("the time zone abbreviation " + name).WithHint("Use a UTC offset or a zone name such as America/Caracas.")
	}
	return nil
}

// changingAbbreviations are the abbreviations whose offset depends on the date.
var changingAbbreviations = map[string]func() (*time.Location, error){
	"ART": func() (*time.Location, error) { return time.LoadLocation("America/Argentina/Buenos_Aires") },
	"CLT": func() (*time.Location, error) { return time.LoadLocation("America/Santiago") },
	"SGT": func() (*time.Location, error) { return time.LoadLocation("Asia/Singapore") },
	"MSK": moscowStandardTime,
}

// moscowStandardTime is UTC+3, except from March 2011 to October 2014, when it was UTC+4. Unlike
// Europe/Moscow it never has daylight saving time. The time package builds such a zone only from
// the TZif format of RFC 8536.
func moscowStandardTime() (*time.Location, error) {
	const transitions, types, nameBytes, march2011, october2014 = 2, 2, 4, 1301180400, 1414274400
	data := append([]byte("TZif"), make([]byte, 28)...)
	for _, n := range []uint32{transitions, types, nameBytes, march2011, october2014} {
		data = binary.BigEndian.AppendUint32(data, n)
	}
	data = append(data, 1, 0) // the 2011 transition selects offset 1 (UTC+4), and 2014 offset 0 (UTC+3)
	for _, east := range []uint32{3 * 3600, 4 * 3600} {
		data = append(binary.BigEndian.AppendUint32(data, east), 0, 0)
	}
	return time.LoadLocationFromTZData("MSK", append(data, "MSK\x00"...))
}

var posixDaylightZone = regexp.MustCompile(`^[a-z]{3,}[+-]?\d[\d:]*[a-z]{3,}`)

// LoadZone returns the location of a time zone name: an IANA name in any
// case, an abbreviation, or a POSIX-style offset such as '+05' (which counts
// west of Greenwich).
func LoadZone(name string) (*time.Location, error) {
	if name == "" {
		return time.UTC, nil
	}
	if len(name) > maxZoneBytes {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "time zone name is longer than %d bytes", maxZoneBytes)
	}
	if l, ok := zones.Load(name); ok {
		return l.(*time.Location), nil
	}
	key := strings.ToLower(strings.TrimSpace(name))
	if l, ok := zones.Load(key); ok {
		return l.(*time.Location), nil
	}
	name, key = strings.Clone(name), strings.Clone(key) // they may be parts of a long statement
	l, ok := FindZone(strings.TrimSpace(name))
	if err := UnsupportedAbbreviation(key); err != nil {
		return nil, err
	}
	if !ok && posixDaylightZone.MatchString(key) {
		return nil, sqlerr.Unsupported("a POSIX time zone with daylight saving time").WithHint("Use a zone name such as America/Chicago.")
	}
	if !ok {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "time zone %q not recognized", name)
	}
	if len(name) > maxCachedZoneBytes || zoneCount.Load() >= maxCachedZones {
		return l, nil
	}
	zoneCount.Add(1)
	zones.Store(key, l)
	if l.String() == name {
		zones.Store(name, l)
	}
	return l, nil
}

// FindZone is LoadZone without the cache and the error messages.
func FindZone(name string) (*time.Location, bool) {
	if len(name) > maxZoneBytes {
		return nil, false
	}
	if name == "" || strings.EqualFold(name, "local") {
		return nil, false
	}
	if secs, ok := ParseOffset(name); ok {
		return time.FixedZone(name, -secs), true
	}
	if secs, ok := ParseOffset("+" + name); ok && strings.Contains(name, ":") {
		return time.FixedZone(name, -secs), true
	}
	if load := changingAbbreviations[strings.ToUpper(name)]; load != nil {
		l, err := load()
		return l, err == nil
	}
	if off, ok := Abbreviations[strings.ToUpper(name)]; ok {
		if off == 0 {
			return time.UTC, true
		}
		return time.FixedZone(strings.ToUpper(name), off), true
	}
	if l, err := time.LoadLocation(name); err == nil {
		return l, true
	}
	if i := slices.IndexFunc(ZoneNames, func(known string) bool { return strings.EqualFold(known, name) }); i >= 0 {
		l, err := time.LoadLocation(ZoneNames[i])
		return l, err == nil
	}
	return posixZone(name)
}

// posixZone reads a name with an offset that counts west of Greenwich: UTC+3 or <-03>+3.
func posixZone(name string) (*time.Location, bool) {
	if label, offset, ok := strings.Cut(name, ">"); ok && name[0] == '<' {
		// Timestamps can print the label, and fn.TextSize assumes that they have no quotes or backslashes.
		secs, ok := ParseOffset(offset)
		return time.FixedZone(label[1:], -secs), ok && !strings.ContainsAny(label, `"\`)
	}
	end := ascii.SkipWhile(name, 0, ascii.IsAlpha)
	if end < 3 || end == len(name) {
		return nil, false
	}
	offset := name[end:]
	if ascii.IsDigit(offset[0]) {
		offset = "+" + offset
	}
	secs, ok := ParseOffset(offset)
	return time.FixedZone(strings.ToUpper(name[:end]), -secs), ok
}

// ParseOffset parses [+-]hh[:mm[:ss]] or [+-]hhmm.
func ParseOffset(s string) (secs int, ok bool) {
	if len(s) < 2 || s[0] != '+' && s[0] != '-' {
		return 0, false
	}
	parts := strings.SplitN(strings.TrimSuffix(s[1:], ":"), ":", 4)
	if len(parts) == 1 && len(parts[0]) > 2 {
		if len(parts[0]) == 3 {
			parts[0] = "0" + parts[0]
		}
		if len(parts[0]) != 4 {
			return 0, false
		}
		parts = []string{parts[0][:2], parts[0][2:]}
	}
	if len(parts) > 3 {
		return 0, false
	}
	unit := 3600
	for i, p := range parts {
		n, err := strconv.Atoi(p)
		if err != nil || len(p) > 2 || n < 0 || i > 0 && n > 59 || n > 15 && i == 0 {
			return 0, false
		}
		secs += n * unit
		unit /= 60
	}
	if s[0] == '-' {
		secs = -secs
	}
	return secs, true
}

// OffsetAt returns the seconds east of UTC that a zone has at an instant.
func OffsetAt(loc *time.Location, ts int64) int64 {
	if loc == time.UTC {
		return 0
	}
	return timetext.OffsetAt(loc, FloorDiv(ts, MicrosPerSecond))
}

// ToLocal returns the wall clock time of an instant in a zone.
func ToLocal(loc *time.Location, ts int64) int64 {
	if !Finite(ts) {
		return ts
	}
	return ts + OffsetAt(loc, ts)*MicrosPerSecond
}

// FromLocal returns the instant of a wall clock time.
func FromLocal(loc *time.Location, local int64) int64 {
	if !Finite(local) || loc == time.UTC {
		return local
	}
	ts := local - timetext.OffsetAtLocal(loc, FloorDiv(local, MicrosPerSecond))*MicrosPerSecond
	if loc.String() == "MSK" {
		// MSK is an abbreviation whose UTC offset has changed over time. Convert again with the
		// offset in effect at ts, which differs for a local time that a clock change skipped.
		return local - OffsetAt(loc, ts)*MicrosPerSecond
	}
	return ts
}

// ZoneCursor looks up the UTC offsets of mostly sequential instants. It caches the period in which
// the last offset is valid.
type ZoneCursor struct {
	Loc    *time.Location
	lo, hi int64 // bounds of the cached period in Unix microseconds; initially empty
	off    int64 // seconds east of UTC
}

// At returns the offset at an instant, in seconds east of UTC.
func (z *ZoneCursor) At(ts int64) int64 {
	if ts >= z.lo && ts < z.hi {
		return z.off
	}
	t := time.Unix(FloorDiv(ts, MicrosPerSecond), 0).In(z.Loc)
	_, off := t.Zone()
	start, end := t.ZoneBounds()
	z.off, z.lo, z.hi = int64(off), MinTimestamp, MaxTimestamp
	if !start.IsZero() {
		z.lo = start.Unix() * MicrosPerSecond
	}
	if !end.IsZero() {
		z.hi = end.Unix() * MicrosPerSecond
	}
	return z.off
}

// PeriodStart returns an instant since which the offset that At last returned has applied. It is
// MinTimestamp if the offset has always applied.
func (z *ZoneCursor) PeriodStart() int64 { return z.lo }
