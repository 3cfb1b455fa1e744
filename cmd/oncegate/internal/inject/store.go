package inject

// Under an enforced rule, the startup probe also waits for the shared store.

const storeVar = "IDEMPOTENCY_STORE"

// mayAwaitStore reports whether a startup probe would wait for a shared store, or would with settings that the injector can't see.
func mayAwaitStore(w *podOptions, settings map[string]string) bool {
	const rulesVar = "IDEMPOTENCY_KEYS"
	c := load(settings, storeVar, rulesVar, "IDEMPOTENCY_STORE_DOWN")
	isUnseen := func(name string) bool { return settings[name] == "" && w.hasSources() }
	hasStore := c.IdempotencyStore.Addresses != nil || isUnseen(storeVar)
	enforces := c.IdempotencyKeys.Enforces() || isUnseen(rulesVar) || settings["IDEMPOTENCY_KEYS_FILE"] != ""
	return hasStore && enforces && c.IdempotencyStoreDown != "forward"
}

// storeCommands is like probeCommands, for a pod whose HTTP probes work. Kubernetes drops the body of such a
// probe's answer, but keeps a command's output. So `kubectl describe pod` says what is wrong with the store.
func storeCommands(p *pod, w *podOptions, settings map[string]string) map[string][]string {
	if !p.waitsAtStart(w) || !mayAwaitStore(w, settings) {
		return nil
	}
	return map[string][]string{"startupProbe": startupCommand}
}
