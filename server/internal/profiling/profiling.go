package profiling

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"net/url"
	"os"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"

	"github.com/google/pprof/profile"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/socket"
)

// disconnectPoll is how often a recording checks whether its client is still connected.
const disconnectPoll = time.Second

var errBadRequest = errors.New("invalid parameter")

// Serve responds with the named profile, or with the list of profiles if there is none of that name.
func Serve(rc *fasthttp.RequestCtx, name string) {
	rc.SetContentType("text/plain; charset=utf-8")
	var err error
	switch p := pprof.Lookup(name); {
	case name == "cmdline":
		rc.SetBodyString(strings.Join(os.Args, "\x00"))
	case name == "symbol":
		serveSymbols(rc)
	case name == "profile":
		setDownload(rc, name)
		err = record(rc, 30*time.Second, pprof.StartCPUProfile, pprof.StopCPUProfile)
	case name == "trace":
		setDownload(rc, name)
		err = record(rc, time.Second, trace.Start, trace.Stop)
	case p != nil:
		err = serveProfile(rc, p)
	default:
		serveIndex(rc)
	}
	if errors.Is(err, errBadRequest) {
		rc.Error(err.Error(), fasthttp.StatusBadRequest)
	} else if err != nil {
		rc.Error(err.Error(), fasthttp.StatusInternalServerError)
	}
	if err != nil {
		rc.Response.Header.Set("X-Go-Pprof", "1") // makes go tool pprof print the body
	}
	rc.Response.Header.Set("X-Content-Type-Options", "nosniff")
}

func setDownload(rc *fasthttp.RequestCtx, name string) {
	rc.SetContentType("application/octet-stream")
	rc.Response.Header.Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", name))
}

// duration returns the parameter seconds, or 0 if it is not a positive number.
func duration(rc *fasthttp.RequestCtx) time.Duration {
	return time.Duration(rc.QueryArgs().GetUfloatOrZero("seconds") * float64(time.Second))
}

// wait waits for d. It returns false earlier if the client disconnects or the server stops.
func wait(rc *fasthttp.RequestCtx, d time.Duration) bool {
	disconnected := make(chan struct{})
	defer socket.Watch(rc.Conn(), disconnectPoll, func() { close(disconnected) })()
	select {
	case <-time.After(d):
		return true
	case <-disconnected:
	case <-rc.Done():
	}
	return false
}

// record writes a CPU profile or an execution trace to the response.
func record(rc *fasthttp.RequestCtx, defaultDuration time.Duration, start func(io.Writer) error, stop func()) error {
	d := duration(rc)
	if d <= 0 {
		d = defaultDuration
	}
	if err := start(rc); err != nil {
		return fmt.Errorf("failed to start recording: %w", err)
	}
	defer stop()
	wait(rc, d)
	return nil
}

func serveProfile(rc *fasthttp.RequestCtx, p *pprof.Profile) error {
	args := rc.QueryArgs()
	debug := args.GetUintOrZero("debug")
	if debug == 0 {
		setDownload(rc, p.Name())
	}
	if args.Has("seconds") {
		d := duration(rc)
		if d <= 0 || debug != 0 {
			return fmt.Errorf("%w: seconds must be a positive number, and cannot be combined with debug", errBadRequest)
		}
		return writeDelta(rc, p, d)
	}
	if p.Name() == "heap" && args.GetUintOrZero("gc") > 0 {
		runtime.GC()
	}
	return p.WriteTo(rc, debug)
}

// writeDelta writes the change of a profile during the next d.
func writeDelta(rc *fasthttp.RequestCtx, p *pprof.Profile, d time.Duration) error {
	before, err := snapshot(p)
	if err != nil {
		return err
	}
	if !wait(rc, d) {
		return context.Canceled
	}
	after, err := snapshot(p)
	if err != nil {
		return err
	}
	before.Scale(-1)
	delta, err := profile.Merge([]*profile.Profile{before, after})
	if err != nil {
		return err
	}
	delta.TimeNanos = after.TimeNanos
	delta.DurationNanos = after.TimeNanos - before.TimeNanos
	return delta.Write(rc)
}

func snapshot(p *pprof.Profile) (*profile.Profile, error) {
	var encoded bytes.Buffer
	if err := p.WriteTo(&encoded, 0); err != nil {
		return nil, err
	}
	return profile.Parse(&encoded)
}

// serveSymbols lists the functions at the addresses in the query string, which are separated by plus signs.
func serveSymbols(rc *fasthttp.RequestCtx) {
	fmt.Fprintln(rc, "num_symbols: 1") // Any positive number means that symbols are available.
	for word := range strings.SplitSeq(string(rc.URI().QueryString()), "+") {
		pc, err := strconv.ParseUint(word, 0, 64)
		if f := runtime.FuncForPC(uintptr(pc)); err == nil && f != nil {
			fmt.Fprintf(rc, "%#x %s\n", pc, f.Name())
		}
	}
}

func serveIndex(rc *fasthttp.RequestCtx) {
	rc.SetContentType("text/html; charset=utf-8")
	link := func(target, text string) {
		fmt.Fprintf(rc, "<li><a href=\"%s\">%s</a></li>\n", html.EscapeString(target), html.EscapeString(text))
	}
	fmt.Fprintln(rc, "<!doctype html>\n<title>/debug/pprof/</title>\n<h1>Profiles</h1>\n<ul>")
	for _, p := range pprof.Profiles() {
		link("./"+url.PathEscape(p.Name())+"?debug=1", fmt.Sprintf("%s (%d)", p.Name(), p.Count()))
	}
	link("goroutine?debug=2", "stacks of all goroutines")
	link("profile?seconds=30", "CPU profile (30 seconds)")
	link("trace?seconds=1", "execution trace (1 second)")
	link("cmdline", "command line")
	fmt.Fprintln(rc, "</ul>")
}
