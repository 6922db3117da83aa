package otlp

import (
	"bytes"
	"encoding/json"
)

// jsonScanner reads the tokens of JSON text. A syntax error fails the request.
// With jsontext.Decoder instead, a whole request takes a fifth more CPU time (BenchmarkHandler).
type jsonScanner struct {
	*meter
	text   []byte
	offset int
}

// peek skips whitespace and returns the next byte. It returns 0 at the end, or if the request has failed.
func (s *jsonScanner) peek() byte {
	for ; s.offset < len(s.text) && s.err == nil; s.offset++ {
		if c := s.text[s.offset]; c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c
		}
	}
	return 0
}

func (s *jsonScanner) unexpected(expected string) {
	if s.offset >= len(s.text) {
		s.malformed("unexpected end of JSON input")
		return
	}
	s.malformed("invalid character %q at offset %d, expected %s", s.text[s.offset], s.offset, expected)
}

// accept consumes c if it is next.
func (s *jsonScanner) accept(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.offset++
	return true
}

func (s *jsonScanner) require(c byte, expected string) {
	if !s.accept(c) {
		s.unexpected(expected)
	}
}

// acceptWord consumes a literal, such as null, if it is next.
func (s *jsonScanner) acceptWord(word string) bool {
	if s.peek() != word[0] || !bytes.HasPrefix(s.text[s.offset:], []byte(word)) {
		return false
	}
	s.offset += len(word)
	return true
}

// more reports whether an object or array has an element with index i. If not, it consumes the closing bracket.
func (s *jsonScanner) more(i int, closing byte) bool {
	if s.accept(closing) {
		return false
	}
	if i > 0 {
		s.require(',', "a comma or a closing bracket")
	}
	return s.err == nil
}

// string reads a string. The result may refer to the text.
func (s *jsonScanner) string() string {
	s.require('"', "a string")
	start, escaped := s.offset, false
	for i := start; i < len(s.text); i++ {
		switch c := s.text[i]; {
		case c == '"' && escaped:
			s.offset = i + 1
			return s.unescape(s.text[start-1 : i+1])
		case c == '"':
			s.offset = i + 1
			return view(s.text[start:i])
		case c == '\\':
			escaped = true
			i++
		case c < ' ':
			s.offset = i
			s.unexpected("an escape sequence")
			return ""
		}
	}
	s.offset = len(s.text)
	s.unexpected("a quote")
	return ""
}

func (s *jsonScanner) unescape(quoted []byte) (text string) {
	s.spend(len(quoted))
	if s.err != nil {
		return ""
	}
	if err := json.Unmarshal(quoted, &text); err != nil {
		s.malformed("the string before offset %d: %w", s.offset, err)
	}
	return text
}

// key reads the name of an object's member and the colon.
func (s *jsonScanner) key() string {
	name := s.string()
	s.require(':', "a colon")
	return name
}

// number returns the text of a number, which may be quoted. The caller validates it.
func (s *jsonScanner) number() string {
	if s.peek() == '"' {
		return s.string()
	}
	start := s.offset
	for ; s.offset < len(s.text); s.offset++ {
		if c := s.text[s.offset]; (c < '0' || c > '9') && c != '-' && c != '+' && c != '.' && c != 'e' && c != 'E' {
			break
		}
	}
	if s.offset == start {
		s.unexpected("a number")
	}
	return view(s.text[start:s.offset])
}

// skip skips a value of any type.
func (s *jsonScanner) skip(depth int) {
	switch {
	case depth > maxDepth:
		s.malformed(tooDeep, maxDepth)
	case s.accept('{'):
		for i := 0; s.more(i, '}'); i++ {
			s.key()
			s.skip(depth + 1)
		}
	case s.accept('['):
		for i := 0; s.more(i, ']'); i++ {
			s.skip(depth + 1)
		}
	case s.acceptWord("null"), s.acceptWord("true"), s.acceptWord("false"):
	default:
		s.number()
	}
}
