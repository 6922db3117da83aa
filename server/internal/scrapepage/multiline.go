package scrapepage

import "bytes"

// Prometheus accepts unescaped newlines in label values, so one sample can span several lines.

// sampleEnd returns the position of the first newline outside of quotes, or -1. It also returns -1 after a NUL byte, which
// Prometheus' lexers skip in some states.
func sampleEnd(text []byte) int {
	quoted, escaped := false, false
	for i, c := range text {
		switch {
		case c == 0:
			return -1
		case escaped:
			escaped = false
		case c == '\\':
			escaped = quoted
		case c == '"':
			quoted = !quoted
		case c == '\n' && !quoted:
			return i
		}
	}
	return -1
}

// joinSampleLines replaces the newlines within samples with spaces. It stops at the first line whose end is uncertain.
func joinSampleLines(text []byte) {
	for {
		end := sampleEnd(text)
		if end < 0 || isComment(text) && end != bytes.IndexByte(text, '\n') {
			return
		}
		for i := range end {
			if text[i] == '\n' {
				text[i] = ' '
			}
		}
		text = text[end+1:]
	}
}
