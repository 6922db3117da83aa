package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

const (
	fileHosts    = 1000
	fileFields   = 10
	fileInterval = 10 * time.Second
)

// fileShape generates one kind of file.
type fileShape struct {
	title, header string
	// bySeries orders the lines by series and then by time, instead of by time.
	bySeries bool
	// perLine is the number of samples in a line: 1 or fileFields.
	perLine int
	// line appends a line. field is the first field in it.
	line func(b []byte, host, field int, t time.Time, value func([]byte) []byte) []byte
}

func fileShapes() map[string]fileShape {
	tags := func(b []byte, host int) []byte {
		return fmt.Appendf(b, "system,cpu=cpu-total,host=host-%04d.example.com,region=region-%d", host, host%8)
	}
	wideHeader := "time,host,region"
	for i := range fileFields {
		wideHeader += fmt.Sprint(",system_usage_", i)
	}
	return map[string]fileShape{
		"export": {"influx_inspect export", "# INFLUXDB EXPORT\n# DDL\nCREATE DATABASE telegraf WITH NAME autogen\n# DML\n# CONTEXT-DATABASE:telegraf\n", true, 1,
			func(b []byte, host, field int, t time.Time, value func([]byte) []byte) []byte {
				return fmt.Appendf(value(fmt.Appendf(tags(b, host), " usage_%d=", field)), " %d\n", t.UnixNano())
			}},
		"lines": {"Line protocol, 10 fields per point", "", false, fileFields,
			func(b []byte, host, _ int, t time.Time, value func([]byte) []byte) []byte {
				b = append(tags(b, host), ' ')
				for i := range fileFields {
					b = append(value(append(append(b, "usage_"...), '0'+byte(i), '=')), ',')
				}
				return fmt.Appendf(b[:len(b)-1], " %d\n", t.UnixNano())
			}},
		"long": {"CSV, long", "time,metric,host,region,value\n", false, 1,
			func(b []byte, host, field int, t time.Time, value func([]byte) []byte) []byte {
				b = fmt.Appendf(t.AppendFormat(b, time.RFC3339), ",system_usage_%d,host-%04d.example.com,region-%d,", field, host, host%8)
				return append(value(b), '\n')
			}},
		"wide": {"CSV, wide, 10 value columns", wideHeader + "\n", false, fileFields,
			func(b []byte, host, _ int, t time.Time, value func([]byte) []byte) []byte {
				b = fmt.Appendf(t.AppendFormat(b, time.RFC3339), ",host-%04d.example.com,region-%d", host, host%8)
				for range fileFields {
					b = value(append(b, ','))
				}
				return append(b, '\n')
			}},
	}
}

// filesBench generates large files, imports each into a new server, and reports the peak memory.
func filesBench(ctx context.Context, out *report, args []string) (err error) {
	fs := out.flags()
	var servers serverFlags
	servers.register(fs, "strandline")
	size := fs.Int64("size-mb", 5000, "minimum size of each file, in millions of bytes")
	names := fs.String("files", "export,long", "comma-separated list of files: export and lines (line protocol), long and wide (CSV)")
	work := fs.String("work", os.TempDir(), "directory for the files and the server data")
	if err := fs.Parse(args); err != nil {
		return err
	}
	specs, err := servers.specs()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(*work, "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	out.begin("Import of large files")
	out.printf("- Workload: %d series with a sample every %s, random values with 5 digits\n", fileHosts*fileFields, fileInterval)
	out.printf("\nEach file is imported with `strandline import FILE` into a new server with default settings. Memory is the peak\n" +
		"resident set size. A query then verifies the number of samples.\n")
	out.table("File", "Size, MB", "Samples", "Seconds", "Importer memory, MB", "Server memory, MB", "Importer CPU, s", "Server CPU, s")
	for name := range strings.SplitSeq(*names, ",") {
		shape, ok := fileShapes()[name]
		if !ok {
			return fmt.Errorf("--files: unknown file %q", name)
		}
		if err := shape.measure(ctx, out, specs[0], filepath.Join(dir, name), *size*1e6); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// write creates a file of at least size bytes whose last samples are at end. It returns the number of
// samples per series.
func (s *fileShape) write(path string, size int64, end time.Time) (steps int, err error) {
	random := rand.New(rand.NewPCG(1, 2))
	value := func(b []byte) []byte {
		n := 10000 + random.Int64N(90000)
		return append(strconv.AppendInt(b, n/100, 10), '.', '0'+byte(n/10%10), '0'+byte(n%10))
	}
	lines := fileHosts * fileFields / s.perLine // per step; they all have the same length
	steps = int(size/int64(lines*len(s.line(nil, 0, 0, end, value)))) + 1
	f, err := os.Create(path)
	if err != nil {
		return 0, err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	_, err = w.WriteString(s.header)
	for i := 0; i < steps*lines && err == nil; i++ {
		step, line := i/lines, i%lines
		if s.bySeries {
			step, line = i%steps, i/steps
		}
		t := end.Add(time.Duration(step+1-steps) * fileInterval)
		_, err = w.Write(s.line(w.AvailableBuffer(), line*s.perLine/fileFields, line*s.perLine%fileFields, t, value))
	}
	return steps, errors.Join(err, w.Flush(), f.Close())
}

// measure imports one file and reports one table row.
func (s *fileShape) measure(ctx context.Context, out *report, spec peers.Spec, dir string, size int64) (err error) {
	p, err := peers.Start(ctx, spec, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Kill(), os.RemoveAll(dir)) }()
	path, end := filepath.Join(dir, "input"), time.Now().UTC().Add(-time.Hour).Truncate(fileInterval)
	steps, err := s.write(path, size, end)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, spec.Binary, "import", path, "--server", p.Base)
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	begin := time.Now()
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%w\n%s", err, output.Bytes())
	}
	took := time.Since(begin)
	serverRSS, rssErr := p.PeakRSS()
	serverCPU, cpuErr := p.CPU()
	st, statErr := os.Stat(path)
	info := workload.Info{Start: end.Add(-time.Duration(steps) * fileInterval).UnixMilli(), End: end.UnixMilli()}
	for i := range fileFields {
		info.Names = append(info.Names, fmt.Sprint("system_usage_", i))
	}
	samples, queryErr := visible(ctx, p, info)
	if err := errors.Join(rssErr, cpuErr, statErr, queryErr); err != nil {
		return err
	}
	if want := int64(steps) * fileHosts * fileFields; samples != want {
		return fmt.Errorf("the server has %d samples, expected %d", samples, want)
	}
	out.printf("| %s | %d | %d | %.0f | %d | %d | %.0f | %.0f |\n", s.title, st.Size()/1e6, samples, took.Seconds(),
		peers.ExitedPeakRSS(cmd.ProcessState)/1e6, serverRSS/1e6, (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), serverCPU.Seconds())
	return nil
}
