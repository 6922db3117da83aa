package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/objstore"
)

// operations returns a call of each method of a store. They expect the objects of addObjects.
func operations(s *store) map[string]func(context.Context) error {
	large := randomBytes(minPartBytes + 1)
	return map[string]func(context.Context) error{
		"put":       func(ctx context.Context) error { return s.Put(ctx, "new", strings.NewReader("x"), 1) },
		"multipart": func(ctx context.Context) error { return s.Put(ctx, "new", bytes.NewReader(large), int64(len(large))) },
		"get":       func(ctx context.Context) error { _, err := objstore.ReadAll(ctx, s, "k/1", 1<<10); return err },
		"stat":      func(ctx context.Context) error { _, err := s.Stat(ctx, "k/1"); return err },
		"delete":    func(ctx context.Context) error { return s.Delete(ctx, "new") },
		"abort":     func(ctx context.Context) error { return s.AbortUploads(ctx, "", time.Now()) },
		"list": func(ctx context.Context) error {
			var keys string
			err := s.List(ctx, "k/", func(info objstore.Info) error { keys += info.Key; return nil })
			if err == nil && keys != "k/1k/2k/3k/4k/5" {
				return fmt.Errorf("listed %q", keys)
			}
			return err
		},
	}
}

func (f *fakeS3) addObjects() {
	for i := range 5 {
		f.set(fmt.Sprint("k/", i+1), fakeObject{data: []byte("contents")})
	}
}

// slowReader delivers 1 Mbit/s.
type slowReader struct{ io.ReadCloser }

func (r slowReader) Read(b []byte) (int, error) {
	n, err := r.ReadCloser.Read(b[:min(len(b), 64<<10)])
	time.Sleep(time.Duration(n) * time.Second / 125_000)
	return n, err
}

func TestSlowUpload(t *testing.T) {
	data := randomBytes(20_000_000)
	for _, buffer := range []int64{0, 4 << 20, 32 << 20} {
		withFake(t, Options{Region: "r"}, func(t *testing.T, f *fakeS3, s *store) {
			var requests atomic.Int32
			f.setProxy(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				// The proxy reads ahead, so the client waits for the response while the buffer drains.
				head, _ := io.ReadAll(slowReader{io.NopCloser(io.LimitReader(r.Body, r.ContentLength-buffer))})
				tail, _ := io.ReadAll(r.Body)
				r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(head), slowReader{io.NopCloser(bytes.NewReader(tail))}))
				if r.URL.Query().Has("uploadId") && r.Method == http.MethodPost {
					time.Sleep(2 * time.Minute)
				}
				f.serve(w, r)
			})
			put(t, s, "a", data)
			require.True(t, bytes.Equal(data, f.object("a").data))
			require.EqualValues(t, 5, requests.Load(), "with a buffer of %d bytes, a request was repeated", buffer)
		})
	}
}

func TestTemporaryErrorsAreRetried(t *testing.T) {
	for _, c := range []struct {
		status   int
		code     string
		duration time.Duration
	}{
		{503, "SlowDown", 170 * time.Second}, {429, "", 170 * time.Second}, {400, "KMS.ThrottlingException", 170 * time.Second},
		{500, "InternalError", 50 * time.Second}, {502, "", 50 * time.Second}, {400, "RequestTimeout", 50 * time.Second},
		{200, "InternalError", 50 * time.Second}, {0, "closed connection", 50 * time.Second},
	} {
		withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
			f.addObjects()
			if c.status == 0 { // network errors are retried for long only after a first response
				require.NoError(t, s.Delete(t.Context(), "new"))
			}
			for name, op := range operations(s) {
				if c.code != "" && c.status != 0 && c.status < 500 && (name == "stat" || name == "get" && c.status == 200) {
					continue // the status alone is not temporary, and the body is not read as an error
				}
				var since sync.Map // each request of the operation fails for the duration
				f.setProxy(func(w http.ResponseWriter, r *http.Request) {
					first, _ := since.LoadOrStore(r.Method+r.RequestURI, time.Now())
					// The request for the region shares a retry period with the request that needs it.
					if d := time.Since(first.(time.Time)); d >= c.duration || d > 0 && r.URL.Query().Has("location") {
						f.serve(w, r)
					} else if _, _ = io.Copy(io.Discard, r.Body); c.status == 0 {
						panic(http.ErrAbortHandler)
					} else {
						writeError(w, c.status, c.code)
					}
				})
				require.NoError(t, op(t.Context()), "%s after %+v", name, c)
			}
		})
	}
}

func TestLastingFailuresAreReported(t *testing.T) {
	for text, handler := range map[string]http.HandlerFunc{
		"injected fault":    func(w http.ResponseWriter, _ *http.Request) { writeError(w, 503, "SlowDown") },
		"Connection closed": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"made no progress":  func(http.ResponseWriter, *http.Request) { time.Sleep(30 * time.Minute) },
	} {
		withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
			put(t, s, "a", []byte("x"))
			f.setProxy(handler)
			for name, op := range operations(s) {
				ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
				err := op(ctx)
				require.Error(t, err, name)
				require.NoError(t, ctx.Err(), "%s was still retried", name)
				require.NotErrorIs(t, err, context.DeadlineExceeded)
				cancel()

				start := time.Now()
				ctx, cancel = context.WithTimeout(t.Context(), 30*time.Second)
				err = op(ctx)
				cancel()
				require.Equal(t, 30*time.Second, time.Since(start), "simulated time")
				require.ErrorIs(t, err, context.DeadlineExceeded)
				if name != "stat" {
					require.ErrorContains(t, err, text)
				}
			}
		})
	}
}

func TestMistakesAreNotRetriedForLong(t *testing.T) {
	withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
		var requests atomic.Int32
		f.setProxy(func(http.ResponseWriter, *http.Request) { requests.Add(1); panic(http.ErrAbortHandler) })
		require.Error(t, s.Delete(t.Context(), "a"))
		require.EqualValues(t, minAttempts, requests.Swap(0), "an endpoint that has never responded")
		f.setProxy(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			writeError(w, 403, "SignatureDoesNotMatch")
		})
		require.ErrorIs(t, s.Delete(t.Context(), "a"), objstore.ErrDenied)
		require.EqualValues(t, 1, requests.Load())
	})
}

// cutWriter calls cut instead of writing more than left bytes of a response.
type cutWriter struct {
	http.ResponseWriter
	left    int
	chunked bool
	cut     func()
}

func (w *cutWriter) WriteHeader(status int) {
	if w.chunked && status == http.StatusOK {
		w.Header().Del("Content-Length")
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *cutWriter) Write(b []byte) (int, error) {
	n, err := w.ResponseWriter.Write(b[:min(len(b), w.left)])
	if w.left -= n; n < len(b) {
		w.ResponseWriter.(http.Flusher).Flush()
		w.cut()
		panic(http.ErrAbortHandler)
	}
	return n, err
}

func TestDownloadResumes(t *testing.T) {
	data := randomBytes(100_000)
	for _, c := range []struct {
		off, length int64
		chunked     bool
		stall       time.Duration
	}{{0, objstore.ToEnd, false, 0}, {0, objstore.ToEnd, true, 0}, {7, objstore.ToEnd, false, 0}, {7, 90_000, false, time.Minute}} {
		withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
			f.set("a", fakeObject{data: data})
			f.setProxy(func(w http.ResponseWriter, r *http.Request) {
				f.serve(&cutWriter{w, 1000, c.chunked && r.Method == http.MethodGet, func() { time.Sleep(c.stall) }}, r)
			})
			r, err := s.Get(t.Context(), "a", c.off, c.length)
			require.NoError(t, err)
			defer r.Close()
			got, err := io.ReadAll(r)
			require.NoError(t, err)
			want := data[c.off:]
			if c.length != objstore.ToEnd {
				want = want[:c.length]
			}
			require.True(t, bytes.Equal(want, got), "%+v", c)
		})
	}
}

func TestDownloadFails(t *testing.T) {
	withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
		f.set("a", fakeObject{data: []byte("old contents")})
		f.setProxy(func(w http.ResponseWriter, r *http.Request) {
			f.serve(&cutWriter{w, 100 * len(r.URL.RawQuery), false, func() {}}, r)
		})
		_, err := objstore.ReadAll(t.Context(), s, "a", 100)
		require.ErrorContains(t, err, "incomplete response", "without progress")

		f.setProxy(func(w http.ResponseWriter, r *http.Request) {
			f.serve(&cutWriter{w, 3, false, func() { f.set("a", fakeObject{data: []byte("new CONTENTS")}) }}, r)
		})
		_, err = objstore.ReadAll(t.Context(), s, "a", 100)
		require.ErrorContains(t, err, errChanged.Error())
	})
}

func TestSlowConsumerIsNotAStall(t *testing.T) {
	withFake(t, Options{Region: "r"}, func(t *testing.T, f *fakeS3, s *store) {
		f.set("a", fakeObject{data: randomBytes(1 << 20)})
		r, err := s.Get(t.Context(), "a", 0, objstore.ToEnd)
		require.NoError(t, err)
		defer r.Close()
		f.setProxy(func(w http.ResponseWriter, _ *http.Request) { writeError(w, 403, "AccessDenied") })
		time.Sleep(time.Hour)
		_, err = io.Copy(io.Discard, r)
		require.NoError(t, err)
	})
}

func TestMultipartCompletion(t *testing.T) {
	data := randomBytes(minPartBytes + 1)
	for _, applied := range []bool{true, false} {
		withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
			f.set("a", fakeObject{data: make([]byte, len(data))}) // a corrupt object of the same size
			var done atomic.Bool
			f.setProxy(func(w http.ResponseWriter, r *http.Request) {
				if r.Method != http.MethodPost || !r.URL.Query().Has("uploadId") || done.Swap(true) {
					f.serve(w, r)
					return
				}
				if !applied {
					r.Method = http.MethodDelete
				}
				f.serve(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			})
			err := s.Put(t.Context(), "a", bytes.NewReader(data), int64(len(data)))
			require.Equal(t, applied, err == nil, "%v", err)
		})
	}
}

func TestCanceledUploadIsAborted(t *testing.T) {
	withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
		f.setProxy(func(w http.ResponseWriter, r *http.Request) { r.Body = slowReader{r.Body}; f.serve(w, r) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.True(t, errors.Is(operations(s)["multipart"](ctx), context.DeadlineExceeded))
		objects, uploads := f.counts()
		require.Zero(t, objects+uploads)
	})
}
