package server

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/sync/semaphore"
)

// The head of a request is its request line and its headers. fasthttp requires that a head fits into the read buffer,
// which every connection keeps while it is idle. That buffer is therefore small, and a longer head takes a detour:
//
//  1. headReader.read collects and parses it in memory that is charged to Options.Memory.
//  2. fasthttp receives a short placeholder with a random ticket.
//  3. longHeads.restore replaces the placeholder, before fasthttp or the server has acted on it.
//
// The ticket is necessary because fasthttp does not pass the connection to HeaderReceived.

const (
	// headBuffer is the size of each connection's read buffer.
	headBuffer = 16 << 10
	// maxURL and maxHeaders are the size limit of Prometheus, which applies it to their sum.
	maxURL     = 1 << 20
	maxHeaders = 1 << 20
	// maxPath is lower, because paths are logged and are never that long.
	maxPath = 16 << 10

	placeholderMethod = "LONGHEAD"
	// maxPlaceholder is the part of the read buffer that is kept free for the placeholder.
	maxPlaceholder = 128
)

var (
	errLongURL       = fmt.Errorf("the URL is longer than %d bytes; send long parameters as a form in the body of a POST request", maxURL)
	errLongPath      = fmt.Errorf("the path of the URL is longer than %d bytes", maxPath)
	errLargeHeaders  = fmt.Errorf("request headers are larger than %d bytes", maxHeaders)
	errManyHeaders   = fmt.Errorf("a request must have at most %d headers and cookies", maxParameters)
	errMalformedHead = errors.New("malformed HTTP/1.1 request")
)

// longHeads is shared by the connections of a server. It is safe for concurrent use.
type longHeads struct {
	memory  *semaphore.Weighted // Options.Memory
	reserve int64               // Options.WriteReserve
	parsed  sync.Map            // *fasthttp.RequestHeader by ticket
}

// restore replaces h with the real head if it is a placeholder.
func (l *longHeads) restore(h *fasthttp.RequestHeader) {
	if string(h.Method()) != placeholderMethod {
		return
	}
	if parsed, ok := l.parsed.LoadAndDelete(string(h.Host())); ok {
		parsed.(*fasthttp.RequestHeader).CopyTo(h)
	}
}

// headReader is the part of a connection that reads the heads of its requests. Only the connection's goroutine uses it.
// The zero value passes all input through.
type headReader struct {
	heads *longHeads

	isAtHead bool   // the next byte begins a request
	ticket   string // of the current request, if its head is long
	charged  int64  // to heads.memory
	eof      bool   // a read has returned io.EOF
}

// begin prepares for the next request.
func (r *headReader) begin() {
	r.release()
	r.isAtHead = r.heads != nil
}

// release returns the memory of a long head.
func (r *headReader) release() {
	if r.charged == 0 {
		return
	}

	r.heads.parsed.Delete(r.ticket)
	r.heads.memory.Release(r.charged)
	r.ticket = ""
	r.charged = 0
}

// read implements the Read method of a connection that wraps c. At the start of a request, p is the whole read buffer.
func (r *headReader) read(c net.Conn, p []byte) (int, error) {
	isAtHead := r.isAtHead
	r.isAtHead = false

	n, err := r.readSome(c, p)
	if !isAtHead || n == 0 {
		return n, err
	}

	var scan headScanner
	if !scan.advance(p[:n]) && err == nil {
		// fasthttp has not seen the request begin, so it still has the deadline of an idle connection.
		err = c.SetReadDeadline(time.Now().Add(readTimeout))
	}
	for scan.end == 0 && n < len(p) && err == nil {
		var more int
		more, err = r.readSome(c, p[n:])
		n += more
		scan.advance(p[:n])
	}

	switch {
	case scan.end > 0:
		err = scan.check(p[:n])
	case err == nil:
		n, err = r.readLong(c, p, &scan)
	}
	if err != nil {
		r.release()
		// fasthttp responds to an error only if a request has begun, and must not find a complete one.
		return 1, err
	}
	return n, nil
}

// readSome reads from c once.
func (r *headReader) readSome(c net.Conn, p []byte) (int, error) {
	n, err := c.Read(p)
	if errors.Is(err, io.EOF) {
		r.eof = n == 0
		if n > 0 { // TLS can return the last bytes with io.EOF. They may complete the request.
			err = nil
		}
	}
	return n, err
}

// readLong reads the rest of a head that has filled p. It replaces the contents of p with the placeholder and the
// bytes that have followed the head, and returns their length.
func (r *headReader) readLong(c net.Conn, p []byte, scan *headScanner) (int, error) {
	head, err := r.grow(nil, p)
	for scan.end == 0 && err == nil {
		var n int
		n, err = r.readSome(c, p[maxPlaceholder:])
		if err == nil {
			head, err = r.grow(head, p[maxPlaceholder:][:n])
		}
		if err == nil {
			scan.advance(head)
			err = scan.checkSize(head)
		}
	}
	if err != nil {
		return 0, err
	}
	if err := scan.check(head); err != nil {
		return 0, err
	}

	// A parsed head contains each header twice: in its field, and in the raw text.
	if err := r.charge(2 * scan.end); err != nil {
		return 0, err
	}
	parsed := &fasthttp.RequestHeader{}
	text := bufio.NewReaderSize(bytes.NewReader(head[:scan.end]), scan.end)
	if err := parsed.Read(text); err != nil || text.Buffered() > 0 {
		return 0, errMalformedHead // The text of err can contain credentials.
	}

	r.ticket = rand.Text()
	r.heads.parsed.Store(r.ticket, parsed)
	n := copy(p, placeholderMethod+" / HTTP/1.1\r\nHost: "+r.ticket+"\r\n\r\n")
	return n + copy(p[n:], head[scan.end:]), nil
}

// grow appends b to head. It allocates at most twice as much as has arrived.
func (r *headReader) grow(head, b []byte) ([]byte, error) {
	if needed := len(head) + len(b); needed > cap(head) {
		size := max(2*cap(head), needed)
		if err := r.charge(size - cap(head)); err != nil {
			return nil, err
		}
		head = append(make([]byte, 0, size), head...)
	}
	return append(head, b...), nil
}

func (r *headReader) charge(n int) error {
	if !acquireAbove(r.heads.memory, int64(n), r.heads.reserve) {
		return errBodyMemory
	}
	r.charged += int64(n)
	return nil
}

// headScanner finds the parts of a head that arrives in pieces. It examines each byte once.
type headScanner struct {
	scanned   int
	lineStart int
	headers   int // the offset of the first header; 0 until the request line is complete
	end       int // the length of the head; 0 until it is complete
}

// advance scans b, which must begin with the bytes of the previous call. It reports whether the head is complete.
// A first line that is not HTTP also ends the head, so that fasthttp can reject it without delay.
func (s *headScanner) advance(b []byte) bool {
	for s.end == 0 {
		i := bytes.IndexByte(b[s.scanned:], '\n')
		if i < 0 {
			s.scanned = len(b)
			return false
		}
		s.scanned += i + 1
		line := b[s.lineStart:s.scanned]
		s.lineStart = s.scanned

		isLast := string(line) == "\r\n" || string(line) == "\n"
		if s.headers == 0 {
			s.headers = s.scanned
			isLast = !bytes.Contains(line, []byte(" HTTP/"))
		}
		if isLast {
			s.end = s.scanned
		}
	}
	return true
}

// split returns the request line and the headers in b, as far as they have been scanned.
func (s *headScanner) split(b []byte) (line, headers []byte) {
	if s.headers == 0 {
		return b[:s.scanned], nil
	}
	return b[:s.headers], b[s.headers:s.scanned]
}

// checkSize returns an error if a head, which may be incomplete, is too large.
func (s *headScanner) checkSize(b []byte) error {
	switch line, headers := s.split(b); {
	case len(line) > maxURL:
		return errLongURL
	case len(headers) > maxHeaders:
		return errLargeHeaders
	}
	return nil
}

// check returns an error if a complete head has too many parts, each of which uses many times its length when parsed.
func (s *headScanner) check(b []byte) error {
	if s.end < maxParameters {
		return nil
	}

	line, headers := s.split(b)
	path, query, _ := bytes.Cut(line, []byte("?"))
	switch {
	case len(path) > maxPath:
		return errLongPath
	case bytes.Count(query, []byte("&")) >= maxParameters:
		return errParameters
	case bytes.Count(headers, []byte("\n"))+bytes.Count(headers, []byte(";")) > maxParameters:
		return errManyHeaders
	}
	return nil
}

// headReaderOf returns the headReader of a request's connection, or nil if that is not from the server's listener.
func headReaderOf(c net.Conn) *headReader {
	if c, ok := c.(interface{ headReader() *headReader }); ok {
		return c.headReader()
	}
	return nil
}

// updateHeadReader passes a change of a connection's state to its headReader.
func updateHeadReader(c net.Conn, state fasthttp.ConnState) {
	switch r := headReaderOf(c); {
	case r == nil:
	case state == fasthttp.StateActive:
		// A pipelined request can begin in the read buffer, without another read. Its head must then fit into that buffer.
		r.isAtHead = false
	case state == fasthttp.StateIdle:
		r.begin()
	case state == fasthttp.StateClosed:
		r.release()
	}
}

// releaseLongHead frees a long head after its handler has returned. fasthttp would keep it until the end of the response,
// which can be a stream.
func releaseLongHead(rc *fasthttp.RequestCtx) {
	r := headReaderOf(rc.Conn())
	if r == nil || r.charged == 0 {
		return
	}

	method := string(rc.Method()) // A response to HEAD has no body.
	*rc.URI() = fasthttp.URI{}
	rc.Request.Header = fasthttp.RequestHeader{}
	rc.Request.Header.SetMethod(method)
	r.release()
}

// acquireAbove acquires n bytes if that leaves the reserve free.
func acquireAbove(pool *semaphore.Weighted, n, reserve int64) (ok bool) {
	if ok = pool.TryAcquire(n + reserve); ok {
		pool.Release(reserve)
	}
	return ok
}
