# says: make publish REGISTRY=
image:
  repository: ""
