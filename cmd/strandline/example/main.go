package main

import (
	"context"
	"embed"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/strandline-db/strandline/cmd/strandline/embedded"
)

//go:embed rules dashboards
var files embed.FS

func main() {
	addr := flag.String("listen", "127.0.0.1:8080", "Address on which the service listens.")
	flag.Parse()
	password := os.Getenv("PASSWORD")
	if password == "" {
		log.Fatal("set the environment variable PASSWORD to the password for /metrics/ui")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *addr, password); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, addr, password string) error {
	mux := http.NewServeMux()
	mux.Handle("/", newService())
	requireSignIn := newSignIn(password)

	metrics, err := embedded.Open("./data", &embedded.Options{
		Gatherer:       prometheus.DefaultGatherer,
		GatherInterval: time.Second,
		Files:          files,  // an embed.FS with rules/*.yml and dashboards/*.yml
		OnAlert:        notify, // called when an alert fires or resolves
	})
	if err != nil {
		return err
	}
	defer metrics.Close()
	mux.Handle("/metrics/ui/", requireSignIn(metrics.Handler("/metrics/ui")))

	server := &http.Server{Addr: addr, Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	context.AfterFunc(ctx, func() { server.Close() })
	go func() { // Exit if Strandline stops, for example after a disk failure, so that a supervisor restarts the service.
		_ = metrics.Wait() // Close returns the same error.
		server.Close()
	}()
	log.Printf("open http://%s/metrics/ui/dashboards?id=service", addr)
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return metrics.Close()
}

// notify stands for the way in which a real service reaches a person, such as an email or a chat message.
func notify(_ context.Context, a embedded.Alert) error {
	log.Printf("alert %s (firing: %t): %s", a.Name, a.Firing, a.Annotations["summary"])
	return nil
}

// newService returns the service's own routes, which are instrumented as in any Prometheus client.
func newService() http.Handler {
	requests := promauto.NewCounterVec(prometheus.CounterOpts{
		Name: "http_requests_total",
		Help: "Total number of HTTP requests, by status code.",
	}, []string{"code"})
	requests.WithLabelValues("200") // A rate needs a sample from before the first request.
	requests.WithLabelValues("500")
	durations := promauto.NewHistogramVec(prometheus.HistogramOpts{
		Name:                        "http_request_duration_seconds",
		Help:                        "Duration of HTTP requests.",
		NativeHistogramBucketFactor: 1.1,
	}, nil)

	mux := http.NewServeMux()
	mux.HandleFunc("/hello", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "Hello") })
	mux.HandleFunc("/fail", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "This route always fails", http.StatusInternalServerError)
	})
	return promhttp.InstrumentHandlerCounter(requests, promhttp.InstrumentHandlerDuration(durations, mux))
}
