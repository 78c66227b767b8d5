// Package sqlerr defines the error type that SQL clients receive: a SQLSTATE, a message, and an
// optional position, detail and hint.
package sqlerr

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// SQLSTATE codes in use (PostgreSQL 15, appendix A).
const (
	SuccessfulCompletion   = "00000"
	ConnectionFailure      = "08006"
	TransactionUnknown     = "08007"
	ProtocolViolation      = "08P01"
	FeatureNotSupported    = "0A000"
	CardinalityViolation   = "21000"
	UniqueViolation        = "23505"
	StringTooLong          = "22001"
	NumericOutOfRange      = "22003"
	DatetimeOverflow       = "22008"
	InvalidDatetime        = "22007"
	DivisionByZero         = "22012"
	InvalidParameter       = "22023"
	InvalidText            = "22P02"
	InvalidBinary          = "22P03"
	InvalidRegexp          = "2201B"
	InvalidEscape          = "22025"
	InvalidRowCountInLimit = "2201W"
	ActiveTransaction      = "25001"
	ReadOnlyTransaction    = "25006"
	NoActiveTransaction    = "25P01"
	FailedTransaction      = "25P02"
	NotNullViolation       = "23502"
	CheckViolation         = "23514"
	GeneratedAlways        = "428C9"
	SequenceLimit          = "2200H"
	DuplicateObject        = "42710"
	InvalidStatementName   = "26000"
	InvalidAuthorization   = "28000"
	InvalidPassword        = "28P01"
	InvalidCatalogName     = "3D000"
	InvalidSavepoint       = "3B001"
	SerializationFailure   = "40001"
	InvalidCursorName      = "34000"
	DuplicateCursor        = "42P03"
	DuplicatePreparedStmt  = "42P05"
	InvalidSchemaName      = "3F000"
	SyntaxError            = "42601"
	InsufficientPrivilege  = "42501"
	GroupingError          = "42803"
	DatatypeMismatch       = "42804"
	WrongObjectType        = "42809"
	UndefinedColumn        = "42703"
	UndefinedFunction      = "42883"
	UndefinedTable         = "42P01"
	UndefinedParameter     = "42P02"
	UndefinedObject        = "42704"
	AmbiguousColumn        = "42702"
	AmbiguousFunction      = "42725"
	AmbiguousAlias         = "42P09"
	DuplicateAlias         = "42712"
	DuplicateColumn        = "42701"
	DuplicateTable         = "42P07"
	InvalidColumnReference = "42P10"
	IndeterminateDatatype  = "42P18"
	DiskFull               = "53100"
	OutOfMemory            = "53200"
	TooManyConnections     = "53300"
	ConfigLimitExceeded    = "53400"
	StatementTooComplex    = "54001"
	ObjectNotInState       = "55000"
	CannotChangeParam      = "55P02"
	QueryCanceled          = "57014"
	AdminShutdown          = "57P01"
	CannotConnectNow       = "57P03"
	SystemError            = "58000"
	IOError                = "58030"
	SnapshotTooOld         = "72000"
	PartialResult          = "01A01"
	StoppedPartition       = "01A02"
	PastErased             = "01A03"
	NotCoveredByTag        = "01A04"
	StaleResult            = "01A05"

	// Codes specific to temporal tables.
	PeriodTaken    = "TM001"
	InvalidPeriod  = "TM002"
	HeadMoved      = "TM003"
	TokenReused    = "TM004"
	UnknownCommit  = "TM005"
	HistoryExpired = "TM006"
	RowsHeld       = "TM007"

	InternalError = "XX000"
	DataCorrupted = "XX001"
)

// Error is an error with a SQLSTATE. Position is a 1-based byte position in the statement, or 0 if
// unknown. The protocol layers convert it to a character position.
type Error struct {
	Code     string
	Message  string
	Detail   string
	Hint     string
	Position int
	// Where is optional context, such as a COPY line number.
	Where string
	About About
	Err   error // wrapped cause, may be nil
}

// About holds the optional object names of a PostgreSQL ErrorResponse.
type About struct{ Schema, Table, Column, Constraint string }

// ErrQuota is wrapped when a statement exceeds a limit on rate or concurrency, and can be retried later.
var ErrQuota = errors.New("too many queries")

// QuotaExceeded returns an error with SQLSTATE 53400 that wraps ErrQuota.
func QuotaExceeded(format string, args ...any) *Error {
	err := New(ConfigLimitExceeded, format, args...)
	err.Err = ErrQuota
	return err
}

// ErrDisabled is wrapped by the error for a query on a disabled table.
var ErrDisabled = errors.New("table is disabled")

// ErrTenant is wrapped by the error for a query on a table that belongs to another broker tenant.
var ErrTenant = errors.New("this broker does not serve that tenant")

func (e *Error) Error() string { return e.Message }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// New returns an error with a code and a formatted message; a %w verb wraps.
func New(code, format string, args ...any) *Error {
	err := fmt.Errorf(format, clip(args)...)
	return &Error{Code: code, Message: truncate(err.Error(), longestText), Err: errors.Unwrap(err)}
}

// An error stays in memory until the client has read it, and is not charged. longestArg limits each string
// argument of a message, and longestText the whole message, detail or hint. Both are in bytes.
const longestArg, longestText = 1000, 16 << 10

func truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:limit], "") + "…"
}

// clip truncates the string and []byte arguments of a message that exceed longestArg.
func clip(args []any) []any {
	cut := false
	for i, a := range args {
		s, ok := a.(string)
		if b, isBytes := a.([]byte); isBytes && len(b) > longestArg {
			s, ok = string(b[:longestArg+1]), true
		}
		if !ok || len(s) <= longestArg {
			continue
		}
		if !cut {
			args, cut = slices.Clone(args), true // do not modify the caller's slice
		}
		args[i] = truncate(s, longestArg)
	}
	return args
}

// At returns e with its position set to the byte offset loc (from 0) of a
// statement; a negative loc leaves it unknown. Positions are bytes until the
// wire layer turns them into characters.
func (e *Error) At(loc int) *Error {
	if loc >= 0 && e.Position == 0 {
		e.Position = loc + 1
	}
	return e
}

// WithHint returns e with a hint.
func (e *Error) WithHint(format string, args ...any) *Error {
	e.Hint = truncate(fmt.Sprintf(format, args...), longestText)
	return e
}

// WithDetail returns e with a detail.
func (e *Error) WithDetail(format string, args ...any) *Error {
	e.Detail = truncate(fmt.Sprintf(format, args...), longestText)
	return e
}

// On sets e.About and returns e.
func (e *Error) On(a About) *Error {
	e.About = a
	return e
}

// Unsupported returns a feature_not_supported error (0A000) that names the unsupported construct.
func Unsupported(what string) *Error {
	return New(FeatureNotSupported, "%s is not supported", what)
}

// Code returns the SQLSTATE of err, XX000 when it has none.
func Code(err error) string {
	var e *Error
	if errors.As(err, &e) {
		return e.Code
	}
	return InternalError
}
