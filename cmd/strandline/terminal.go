package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// escapingWriter keeps control characters in data and server responses from reaching a terminal,
// directly or through a pipe. It writes them as \u001b, which has the same meaning inside JSON and PromQL
// strings, and replaces invalid UTF-8. Tabs and line endings pass. It is safe for concurrent use.
type escapingWriter struct {
	w  io.Writer
	mu struct {
		sync.Mutex
		partial []byte // the start of a character or a line ending that the next write completes
	}
}

// Write implements io.Writer.
func (e *escapingWriter) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	in := append(e.mu.partial, p...)
	out := make([]byte, 0, len(in))
	for utf8.FullRune(in) && string(in) != "\r" {
		r, size := utf8.DecodeRune(in)
		in = in[size:]
		if lineEnd := r == '\n' || r == '\r' && len(in) > 0 && in[0] == '\n'; unicode.IsControl(r) && r != '\t' && !lineEnd {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = utf8.AppendRune(out, r)
		}
	}
	e.mu.partial = in
	if _, err := e.w.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// terminalOf returns the terminal that w writes to, for output that needs control sequences.
func terminalOf(w io.Writer) (*os.File, bool) {
	if e, ok := w.(*escapingWriter); ok {
		w = e.w
	}
	f, ok := w.(*os.File)
	return f, ok && term.IsTerminal(int(f.Fd()))
}

// printable replaces the characters with which a table cell could forge or reorder other cells.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) {
			return '?'
		}
		return r
	}, s)
}
