package pods

import (
	"cmp"
	"maps"
)

// This file has the manifests.

// workload describes the pods of a producer.
type workload struct {
	name        string
	annotations object
	bootstrap   string
	args        []string // of the application
	spec        object   // further fields of the pod
	resources   object
}

func (w workload) template() object {
	spec := object{"containers": []object{{
		"name": "app", "image": "test.invalid/app:1", "imagePullPolicy": "Never", "args": w.args, "resources": w.resources,
		"env": []object{{"name": "KAFKA_BOOTSTRAP_SERVERS", "value": w.bootstrap}},
	}}}
	// On a busy machine, the last messages can take longer than the default.
	spec["terminationGracePeriodSeconds"] = patience.Seconds()
	maps.Copy(spec, w.spec)
	name := cmp.Or(w.name, "app")
	return object{"metadata": object{"name": name, "labels": object{"app": name}, "annotations": w.annotations}, "spec": spec}
}

func manifest(version, kind, name string, spec object) object {
	return object{"apiVersion": version, "kind": kind, "metadata": object{"name": name}, "spec": spec}
}

func bare(w workload) object {
	pod := w.template()
	pod["apiVersion"], pod["kind"] = "v1", "Pod"
	return pod
}

func deployment(w workload, replicas int) object {
	return manifest("apps/v1", "Deployment", w.name, object{
		"replicas": replicas, "selector": object{"matchLabels": object{"app": w.name}}, "template": w.template(),
	})
}

func job(w workload, restartPolicy string, backoffLimit int) object {
	template := w.template()
	template["spec"].(object)["restartPolicy"] = restartPolicy
	return manifest("batch/v1", "Job", w.name, object{"backoffLimit": backoffLimit, "template": template})
}
