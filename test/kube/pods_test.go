package kube

import (
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	admission "k8s.io/api/admission/v1"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// This file has the pods of service meshes, and those with resources of their own.

// warned reports whether the API server has sent a warning with this text since the last look.
func warned(text string) bool {
	return slices.ContainsFunc(warnings.taken(), func(w string) bool { return strings.Contains(w, text) })
}

// asks returns what a probe runs or requests.
func asks(p *corev1.Probe) string {
	if p.Exec != nil {
		return strings.Join(p.Exec.Command, " ")
	}
	return p.HTTPGet.Path
}

func meshes(t *testing.T) {
	always := corev1.ContainerRestartPolicyAlways
	for _, c := range []struct {
		name, setup, proxy string
		native             bool
		startup            string
	}{
		{"istio", "istio-init", "istio-proxy", false, "/oncegate check --live"},
		{"istio-cni", "istio-validation", "istio-proxy", false, "/oncegate check --live"},
		{"linkerd", "linkerd-init", "linkerd-proxy", false, "/oncegate check --live"},
		{"istio-native", "istio-init", "istio-proxy", true, "/oncegate check --startup"},
	} {
		p := annotated("plain", c.name)
		p.Spec.InitContainers = []corev1.Container{{Name: c.setup, Image: "mesh"}}
		if c.native {
			p.Spec.InitContainers = append(p.Spec.InitContainers, corev1.Container{Name: c.proxy, Image: "mesh", RestartPolicy: &always})
		} else {
			p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: c.proxy, Image: "mesh"})
		}
		warnings.taken()
		if err := dry(t, p); err != nil || sidecar(p) == nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if s := sidecar(p); asks(s.StartupProbe) != c.startup || asks(s.LivenessProbe) != "/oncegate check --live" {
			t.Errorf("%s: the probes ask %s and %s", c.name, asks(s.StartupProbe), asks(s.LivenessProbe))
		}
		if warned("without waiting for Kafka") == c.native {
			t.Errorf("%s: there is a warning: %v", c.name, c.native)
		}
	}
}

// laterMesh has a webhook that runs after Oncegate's, and changes pods as Istio does without native
// sidecars. The API server must ask Oncegate's again.
func laterMesh(t *testing.T) {
	mesh := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admission.AdmissionReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			t.Error(err)
			return
		}
		kind := admission.PatchTypeJSONPatch
		review.Response = &admission.AdmissionResponse{UID: review.Request.UID, Allowed: true, PatchType: &kind, Patch: []byte(`[
			{"op": "replace", "path": "/spec/initContainers/0/startupProbe/httpGet", "value": {"path": "/app-health/oncegate/startupz", "port": 15020}},
			{"op": "add", "path": "/spec/initContainers/-", "value": {"name": "istio-init", "image": "mesh"}},
			{"op": "add", "path": "/spec/containers/-", "value": {"name": "istio-proxy", "image": "mesh"}}]`)}
		json.NewEncoder(w).Encode(review)
	}))
	defer mesh.Close()
	none, meshed := admissionv1.SideEffectClassNone, map[string]string{"mesh": "on"}
	webhook := &admissionv1.MutatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "z-mesh"}, // webhooks run in the order of these names
		Webhooks: []admissionv1.MutatingWebhook{{
			Name: "mesh.example.com", SideEffects: &none, AdmissionReviewVersions: []string{"v1"},
			ObjectSelector: &metav1.LabelSelector{MatchLabels: meshed},
			ClientConfig:   admissionv1.WebhookClientConfig{URL: &mesh.URL, CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: mesh.Certificate().Raw})},
			Rules: []admissionv1.RuleWithOperations{{
				Operations: []admissionv1.OperationType{admissionv1.Create},
				Rule:       admissionv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"pods"}},
			}},
		}},
	}
	create(t, webhook)
	defer server.client.Delete(t.Context(), webhook)
	var p *corev1.Pod
	until(t, time.Minute, "the mesh's webhook is asked", func() bool {
		p = annotated("plain", "meshed")
		p.Labels = map[string]string{"mesh": "on"}
		return dry(t, p) == nil && len(p.Spec.Containers) == 2
	})
	if s := sidecar(p); asks(s.StartupProbe) != "/oncegate check --live" || asks(s.LivenessProbe) != "/oncegate check --live" {
		t.Errorf("the probes ask %s and %s", asks(s.StartupProbe), asks(s.LivenessProbe))
	}
	if !warned("without waiting for Kafka") {
		t.Error("there is no warning")
	}
}

func resources(t *testing.T) {
	limits := corev1.ResourceList{"cpu": resource.MustParse("1"), "memory": resource.MustParse("256Mi")}
	for _, more := range [][]string{nil, {"memory-limit", "48Mi"}, {"cpu-request", "2"}} {
		p := annotated("plain", "guaranteed", more...)
		p.Spec.Containers[0].Resources.Limits = limits
		if err := dry(t, p); err != nil || sidecar(p) == nil || p.Status.QOSClass != corev1.PodQOSGuaranteed {
			t.Errorf("with %q, a Guaranteed pod is %s: %v", more, p.Status.QOSClass, err)
		}
	}
	for _, more := range [][]string{{"memory-limit", "48Mi"}, {"cpu-limit", "20m"}, {"memory-request", "1Gi"}} {
		if p := annotated("plain", "small", more...); dry(t, p) != nil || sidecar(p) == nil {
			t.Errorf("with %q: %v", more, dry(t, p))
		}
	}
	if !warned("memory limit is 48Mi, but it may need") {
		t.Error("there is no warning about the small limit")
	}
	whole := annotated("plain", "whole")
	whole.Spec.Resources = &corev1.ResourceRequirements{Limits: limits, Requests: limits}
	if err := dry(t, whole); err != nil || sidecar(whole) == nil || whole.Status.QOSClass != corev1.PodQOSGuaranteed {
		t.Errorf("a pod with resources as a whole is %s: %v", whole.Status.QOSClass, err)
	}
}

func ownKeys(t *testing.T) {
	const rule = "orders key enforce"
	if err := dry(t, annotated("plain", "none", "env.IDEMPOTENCY_KEYS", rule)); err == nil || !strings.Contains(err.Error(), "needs IDEMPOTENCY_STORE") {
		t.Errorf("without a store, the pod gets %v", err)
	}
	const text = "uses port 9191"
	warnings.taken()
	own := annotated("plain", "own", "env.IDEMPOTENCY_KEYS", rule, "env.IDEMPOTENCY_STORE", "memory", "env.ADMIN_ADDRESS", ":9191")
	own.Spec.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 9191}}
	create(t, own)
	if !warned(text) {
		t.Error("there is no warning about the port")
	}
	// For a Deployment's pod, only its controller gets that warning. So the pod carries it, too.
	const annotation = "injector.oncegate.io/warnings"
	get(t, "plain", "own", own)
	if !strings.Contains(own.Annotations[annotation], text) {
		t.Errorf("the pod's annotations are %v", own.Annotations)
	}
	isFromAnnotation := func(v corev1.EnvVar) bool {
		return v.Name == "POD_WARNINGS" && v.ValueFrom != nil && strings.Contains(v.ValueFrom.FieldRef.FieldPath, annotation)
	}
	if !slices.ContainsFunc(sidecar(own).Env, isFromAnnotation) {
		t.Errorf("the sidecar does not get the warnings: %v", sidecar(own).Env)
	}
	if err := dry(t, annotated("plain", "shared", "env.IDEMPOTENCY_KEYS", rule, "env.IDEMPOTENCY_STORE", "redis://redis:6379")); err != nil {
		t.Errorf("with a store, the pod gets %v", err)
	}
}

// usualValues checks the sidecar of a release with the values of the topology injector-openshift.
func usualValues(t *testing.T) {
	p := annotated("plain", "usual")
	until(t, time.Minute, "an annotated pod is injected", func() bool { return dry(t, p) == nil })
	s := sidecar(p)
	if s.SecurityContext.RunAsUser != nil || s.SecurityContext.RunAsGroup != nil || !*s.SecurityContext.RunAsNonRoot {
		t.Errorf("the security context is %v", s.SecurityContext)
	}
	if len(s.EnvFrom) != 1 || s.EnvFrom[0].SecretRef.Name != "kafka" {
		t.Errorf("the settings come from %v", s.EnvFrom)
	}
	var mounts []string
	for _, m := range s.VolumeMounts {
		mounts = append(mounts, m.MountPath)
	}
	if !slices.Equal(mounts, []string{"/var/lib/oncegate", "/authorities", "/etc/oncegate"}) {
		t.Errorf("the sidecar mounts %q", mounts)
	}
}
