package charttest

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// livenessBackOff is how long a container is in CrashLoopBackOff after its liveness probe has failed. It spans a scrape.
const livenessBackOff = 20 * time.Second

type probeState struct {
	probed   time.Time
	failures int32 // consecutive
}

func (p *probeState) due(probe *corev1.Probe) bool {
	return time.Since(p.probed) >= time.Duration(probe.PeriodSeconds)*time.Second
}

// run sends the request of a probe, and counts a failure.
func (p *probeState) run(ctx context.Context, ip string, container *corev1.Container, probe *corev1.Probe) ([]byte, error) {
	port := probe.HTTPGet.Port.IntVal
	for _, named := range container.Ports {
		if named.Name != "" && named.Name == probe.HTTPGet.Port.StrVal {
			port = named.ContainerPort
		}
	}
	p.probed = time.Now()
	body, err := request(ctx, http.MethodGet, fmt.Sprintf("http://%s:%d%s", ip, port, probe.HTTPGet.Path), "", "")
	if err == nil {
		p.failures = 0
	} else {
		p.failures++
	}
	return body, err
}

// probeReadiness updates s.ready. To save time, a container that is not ready is probed on every call.
func (s *sandbox) probeReadiness(ctx context.Context, container *corev1.Container) {
	switch probe := container.ReadinessProbe; {
	case !s.running() || probe == nil:
		s.ready = false
	case !s.ready || s.readiness.due(probe):
		body, err := s.readiness.run(ctx, s.ip, container, probe)
		s.degraded = err == nil && bytes.HasPrefix(body, []byte("degraded"))
		s.ready = err == nil || s.ready && s.readiness.failures < probe.FailureThreshold
	}
}

// probeLiveness kills the container if its probe has failed too often.
func (s *sandbox) probeLiveness(ctx context.Context, container *corev1.Container) {
	probe := container.LivenessProbe
	if probe == nil || !s.liveness.due(probe) {
		return
	}
	_, err := s.liveness.run(ctx, s.ip, container, probe)
	if err != nil && s.liveness.failures >= probe.FailureThreshold {
		s.kill()
		s.backOffUntil = time.Now().Add(livenessBackOff)
	}
}

func (s *sandbox) backingOff() bool { return time.Now().Before(s.backOffUntil) }
