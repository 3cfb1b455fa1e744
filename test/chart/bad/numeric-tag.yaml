# says: image.tag is a number
image:
  tag: 20260131
