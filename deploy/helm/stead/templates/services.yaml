# For calls. Every node takes every call and forwards it to the owner of the entity.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "stead.fullname" . }}
  labels:
    {{- include "stead.labels" . | nindent 4 }}
  {{- with .Values.services.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.services.type }}
  {{- with .Values.services.externalTrafficPolicy }}
  {{- if eq $.Values.services.type "ClusterIP" }}
  {{- fail "services.externalTrafficPolicy needs services.type LoadBalancer or NodePort" }}
  {{- end }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  ipFamilies: [{{ .Values.ipFamily }}]
  selector:
    {{- include "stead.selectorLabels" . | nindent 4 }}
  ports:
    - name: services
      port: {{ .Values.services.port }}
      targetPort: services
      protocol: TCP
      {{- with .Values.services.appProtocol }}
      appProtocol: {{ . | quote }}
      {{- end }}
---
# For the admin API and the metrics.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "stead.fullname" . }}-admin
  labels:
    {{- include "stead.labels" . | nindent 4 }}
    app.kubernetes.io/component: admin
spec:
  type: ClusterIP
  ipFamilies: [{{ .Values.ipFamily }}]
  selector:
    {{- include "stead.selectorLabels" . | nindent 4 }}
  ports:
    - {name: admin, port: 7833, targetPort: admin, protocol: TCP}
---
# This name resolves to all nodes. It includes nodes that are not ready, so that the first ones can find each
# other.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "stead.fullname" . }}-peers
  labels:
    {{- include "stead.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ipFamilies: [{{ .Values.ipFamily }}]
  selector:
    {{- include "stead.selectorLabels" . | nindent 4 }}
  ports:
    - {name: peers, port: 7834, targetPort: peers, protocol: TCP}
    - {name: gossip, port: 7834, targetPort: gossip, protocol: UDP}
