package main

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate"
)

// newProgress returns what draws bars on w, nil if w is no terminal.
func newProgress(w io.Writer) *mpb.Progress {
	terminal, ok := terminalOf(w)
	if !ok {
		return nil
	}
	return mpb.New(mpb.WithOutput(terminal), mpb.WithWidth(50))
}

// progress returns a reader of f that draws a bar on w, if w is a terminal, and a
// function that ends the drawing.
func progress(f *os.File, w io.Writer) (io.Reader, func(), error) {
	p := newProgress(w)
	if p == nil {
		return f, func() {}, nil
	}
	st, err := f.Stat()
	if err != nil {
		return nil, nil, err
	}
	bar := addBytesBar(p, st.Size())
	r, err := bar.ProxyReader(f)
	if err != nil {
		return nil, nil, err
	}
	return r, func() {
		bar.Abort(false) // no-op once the file has been read
		p.Wait()
	}, nil
}

func addBytesBar(p *mpb.Progress, total int64) *mpb.Bar {
	return p.AddBar(total,
		mpb.PrependDecorators(decor.CountersKibiByte("% .1f / % .1f")),
		mpb.AppendDecorators(decor.AverageSpeed(decor.SizeB1024(0), "% .1f"), decor.Name(" "), decor.AverageETA(decor.ET_STYLE_GO)))
}

// progressOfBytes draws a bar on w, if w is a terminal, from the first call of update until end is called.
// The total must not change.
func progressOfBytes(w io.Writer) (update func(done, total int64), end func()) {
	p := newProgress(w)
	var bar *mpb.Bar
	update = func(done, total int64) {
		if p == nil {
			return
		}
		if bar == nil {
			bar = addBytesBar(p, total)
		}
		bar.SetCurrent(done)
	}
	return update, func() {
		if bar != nil {
			bar.Abort(false)
		}
		if p != nil {
			p.Wait()
		}
	}
}

// progressOfParts draws a bar of total units on w, if w is a terminal. It returns a function that is
// told of units that are done, and one that ends the drawing.
func progressOfParts(total int64, samples func() int, w io.Writer) (done func(int64), end func()) {
	p := newProgress(w)
	if p == nil || total <= 0 {
		return func(int64) {}, func() {}
	}
	bar := p.AddBar(total,
		mpb.PrependDecorators(decor.Percentage()),
		mpb.AppendDecorators(decor.Any(func(decor.Statistics) string { return fmt.Sprintf("%d samples ", samples()) }), decor.AverageETA(decor.ET_STYLE_GO)))
	return bar.IncrInt64, func() {
		bar.Abort(false)
		p.Wait()
	}
}

// consoleOf returns the streams and the progress bars of a command.
func consoleOf(cmd *cobra.Command) migrate.Console {
	stderr := cmd.ErrOrStderr()
	_, isTerminal := terminalOf(stderr)
	return migrate.Console{
		In: cmd.InOrStdin(), Out: cmd.OutOrStdout(), Err: stderr, DrawsProgress: isTerminal,
		FileProgress: func(f *os.File) (io.Reader, func(), error) { return progress(f, stderr) },
		PartsProgress: func(total int64, samples func() int) (func(int64), func()) {
			return progressOfParts(total, samples, stderr)
		},
	}
}
