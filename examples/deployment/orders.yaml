# A service that calls flocktime.instrument(), and follows the node that flocktime.yaml runs on its machine. It mounts the
# same two volumes as the node, and joins the node's group.

apiVersion: apps/v1
kind: Deployment
metadata: {name: orders}
spec:
  replicas: 3
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      securityContext: {supplementalGroups: [7700]}
      # Kubernetes may start this pod before the node, for example on a new or rebooted machine. Without this wait, the
      # service would follow the OS clock, or create a host page that other users cannot open.
      initContainers:
        - name: wait-for-flocktime
          image: registry.example.com/orders
          command: [python3, -c]
          args:
            - |
              import os, time, flocktime
              path = "/var/lib/flocktime/page"
              print("waiting for the flocktime node of this machine", flush=True)
              while not os.path.exists(path):     # only the node may create the file
                  time.sleep(0.2)
              clock = flocktime.Clock.open(path)
              while clock.page.discipline not in ("waiting", "synchronised"):
                  time.sleep(0.2)
          volumeMounts: [{name: page, mountPath: /var/lib/flocktime}, {name: memory, mountPath: /dev/shm}]
      containers:
        - name: orders
          image: registry.example.com/orders
          env: [{name: FLOCKTIME_PAGE, value: /var/lib/flocktime/page}]
          volumeMounts: [{name: page, mountPath: /var/lib/flocktime}, {name: memory, mountPath: /dev/shm}]
      volumes:
        - {name: page, hostPath: {path: /var/lib/flocktime, type: DirectoryOrCreate}}
        - {name: memory, hostPath: {path: /dev/shm}}
