package kube

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
)

const (
	kindSecret    = "Secret"
	kindConfigMap = "ConfigMap"

	// referenceLifetime is how long the data of a Secret or a ConfigMap is used before it is read again.
	referenceLifetime = time.Minute
	// requestTimeout limits the request for one Secret or ConfigMap.
	requestTimeout = 5 * time.Second
)

// references caches the Secrets and ConfigMaps that objects refer to. They are polled, because a watch
// would require permission to list all Secrets. It is not safe for concurrent use.
type references struct {
	get func(context.Context, ID) (map[string]string, error)
	// Entries move from previous to current when they are used, so that unused ones are dropped.
	current, previous map[ID]reference
	outage            error // why the API server did not respond in this round
	outdated          error // why the last data of an entry is used in this round
}

type reference struct {
	data    map[string]string
	err     error
	expires time.Time
}

// startRound must be called before all objects are translated.
func (r *references) startRound() {
	r.current, r.previous, r.outage, r.outdated = map[ID]reference{}, r.current, nil, nil
}

// read returns the data of a Secret or a ConfigMap. If the request fails, it returns the last data, unless
// the object was deleted.
func (r *references) read(ctx context.Context, id ID, now time.Time) (map[string]string, error) {
	ref, ok := r.current[id]
	if ok {
		return ref.data, ref.err
	}
	if ref = r.previous[id]; !now.Before(ref.expires) {
		data, err := map[string]string(nil), r.outage
		if err == nil {
			data, err = r.get(ctx, id)
		}
		if _, responded := err.(apierrors.APIStatus); !responded {
			r.outage = err // An error response can be specific to one Secret, so it must not affect the others.
		}
		switch {
		case err == nil:
			ref = reference{data: data, expires: now.Add(referenceLifetime)}
		case ref.data == nil, apierrors.IsNotFound(err):
			ref = reference{err: err, expires: now.Add(retryInterval / 2)}
		default:
			r.outdated = cmp.Or(r.outdated, fmt.Errorf("cannot read %s %s/%s, so its last value is used: %w", id.Kind, id.Namespace, id.Name, err))
		}
	}
	r.current[id] = ref
	return ref.data, ref.err
}

// unavailable reports whether an entry of this round has no data because of a temporary failure of the API server.
func (r *references) unavailable() bool {
	for _, ref := range r.current {
		status, responded := ref.err.(apierrors.APIStatus)
		if ref.err != nil && (!responded || status.Status().Code == http.StatusTooManyRequests || status.Status().Code >= http.StatusInternalServerError) {
			return true
		}
	}
	return false
}

// getData requests the data of a Secret or a ConfigMap from the API server.
func getData(ctx context.Context, client dynamic.Interface, id ID) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resource := schema.GroupVersionResource{Version: "v1", Resource: resourceOf(id.Kind)}
	object, err := client.Resource(resource).Namespace(id.Namespace).Get(ctx, id.Name, metav1.GetOptions{})
	if err != nil {
		return nil, withoutURL(err)
	}
	data, _, err := unstructured.NestedNullCoercingStringMap(object.Object, "data")
	if id.Kind == kindSecret {
		for key, value := range data {
			decoded, _ := base64.StdEncoding.DecodeString(value) // encoded by the API server
			data[key] = string(decoded)
		}
	}
	return data, err
}

func resourceOf(kind string) string { return strings.ToLower(kind) + "s" }
