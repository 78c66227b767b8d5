package pinotconf

import (
	"errors"
	"fmt"
	"slices"
)

// A messageList stops growing at either limit.
const maxMessages, maxMessageBytes = 100, 64 << 10

// messageList collects the first errors or warnings of a document, and counts the rest. Each message can
// repeat a long part of the document, so a complete list could take gigabytes. A message is never
// shortened, because a part of a secret could not be redacted.
type messageList struct {
	messages       []string
	bytes, omitted int
}

func (l *messageList) full() bool {
	return len(l.messages) >= maxMessages || l.bytes >= maxMessageBytes
}

func (l *messageList) add(prefix, format string, args ...any) {
	if l.full() {
		l.omitted++
		return
	}
	text := prefix + fmt.Sprintf(format, args...)
	l.messages, l.bytes = append(l.messages, text), l.bytes+len(text)
}

// lines returns the messages, followed by the number of omitted ones.
func (l *messageList) lines() []string {
	if l.omitted == 0 {
		return l.messages
	}
	return append(slices.Clip(l.messages), fmt.Sprintf("and %d more", l.omitted))
}

// err joins the lines. It returns nil for an empty list.
func (l *messageList) err() error {
	var errs []error
	for _, line := range l.lines() {
		errs = append(errs, errors.New(line))
	}
	return errors.Join(errs...)
}
