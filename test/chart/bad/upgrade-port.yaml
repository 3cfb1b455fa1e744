# says: injector.upgradePort can't be 8443
injector:
  upgradePort: 8443
