package inject

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/oncegate/oncegate/internal/config/input"
)

// review holds the fields of admission.k8s.io/v1's AdmissionReview that are used here.
type review struct {
	APIVersion string    `json:"apiVersion"`
	Kind       string    `json:"kind"`
	Request    *request  `json:"request,omitempty"`
	Response   *response `json:"response,omitempty"`
}

type request struct {
	UID       string          `json:"uid"`
	Namespace string          `json:"namespace"`
	Name      string          `json:"name"`
	Object    json.RawMessage `json:"object"`
}

// generatedName returns the prefix of the object's name. A controller's pod has no name yet.
func (r *request) generatedName() string {
	var object struct{ Metadata struct{ GenerateName string } }
	_ = json.Unmarshal(r.Object, &object) // the review has read it before
	return object.Metadata.GenerateName
}

type response struct {
	UID       string   `json:"uid"`
	Allowed   bool     `json:"allowed"`
	Status    *status  `json:"status,omitempty"`
	PatchType string   `json:"patchType,omitempty"`
	Patch     []byte   `json:"patch,omitempty"`
	Warnings  []string `json:"warnings,omitempty"`
}

type status struct {
	Code    int    `json:"code"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// decide reads an object and returns the decision for it. An error refuses the object.
type decide func(object []byte) (*decision, error)

// webhook responds to reviews with the decisions of d, and calls record with each result.
func webhook(in *intake, d decide, record func(*request, *decision, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var out *review
		err := in.take(w, r, func(body []byte) (err error) {
			out, err = respondTo(body, d, record)
			return err
		})
		if err != nil {
			http.Error(w, fmt.Sprintf("the body is not a valid AdmissionReview: %v", err), http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(out)
	}
}

func respondTo(body []byte, d decide, record func(*request, *decision, error)) (*review, error) {
	var in review
	if err := json.Unmarshal(body, &in); err != nil {
		return nil, err
	}
	if in.APIVersion != "admission.k8s.io/v1" || in.Kind != "AdmissionReview" || in.Request == nil {
		return nil, fmt.Errorf("it is %s %s, but must be an admission.k8s.io/v1 AdmissionReview with a request", in.APIVersion, in.Kind)
	}
	out := &review{APIVersion: in.APIVersion, Kind: in.Kind, Response: &response{UID: in.Request.UID}}
	a, err := d(in.Request.Object)
	if err == nil {
		record(in.Request, a, nil)
		err = out.Response.allow(a)
	} else {
		err = errors.New(input.Excerpt(err.Error(), maxMessageBytes))
		record(in.Request, &decision{outcome: refused}, err)
	}
	if err != nil {
		out.Response.Status = &status{http.StatusUnprocessableEntity, "Invalid", "Oncegate: " + err.Error()}
	}
	return out, nil
}

func (r *response) allow(a *decision) error {
	if len(a.patch) > 0 {
		patch, err := json.Marshal(a.patch)
		if err != nil {
			return err
		}
		r.PatchType = "JSONPatch"
		r.Patch = patch
	}
	r.Allowed = true
	r.Warnings = a.warnings
	return nil
}
