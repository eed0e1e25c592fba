/**
 * Renders the admission policy that protects a volume from its creation until a controller has inspected it. Helm's
 * rollback may remove a claim seconds after the upgrade created it, and the provisioner deletes only Released volumes.
 */
import { VOLUMES_PROVISIONER } from "../model.ts";
import { GUARD_ANNOTATION, PROVISIONED_BY_ANNOTATION } from "./model.ts";

const NAME = "corium-new-volumes";
const API_VERSION = "admissionregistration.k8s.io/v1";
/** The limit lets a cluster delete volumes after a rollback to a release that does not inspect them. */
const MAX_HOLD = "30m";

/** The policy is evaluated once for each add-on, whose Chart is `params`. */
const IS_HELD = [
  `object.metadata.?annotations[?'${PROVISIONED_BY_ANNOTATION}'].orValue('') == '${VOLUMES_PROVISIONER}'`,
  `!('${GUARD_ANNOTATION}' in object.metadata.annotations)`,
  "oldObject.status.phase == 'Bound' && object.status.phase == 'Released'",
  "params.?status.?namespace.orValue('') == object.spec.claimRef.namespace",
  "params.?status.?releaseName.orValue('') != '' && !has(params.metadata.deletionTimestamp)",
  `timestamp(object.status.lastPhaseTransitionTime) - timestamp(object.metadata.creationTimestamp) < duration('${MAX_HOLD}')`,
].join(" && ");

export const NEW_VOLUME_POLICY: readonly object[] = [
  {
    apiVersion: API_VERSION,
    kind: "ValidatingAdmissionPolicy",
    metadata: { name: NAME },
    spec: {
      // A cluster without Charts must still release its volumes.
      failurePolicy: "Ignore",
      paramKind: { apiVersion: "helm.k0sproject.io/v1beta1", kind: "Chart" },
      matchConstraints: {
        resourceRules: [
          { apiGroups: [""], apiVersions: ["v1"], operations: ["UPDATE"], resources: ["persistentvolumes/status"] },
        ],
      },
      validations: [
        {
          expression: `!(${IS_HELD})`,
          message: "Corium has yet to check whether an add-on's upgrade removed the claim",
        },
      ],
    },
  },
  {
    apiVersion: API_VERSION,
    kind: "ValidatingAdmissionPolicyBinding",
    metadata: { name: NAME },
    spec: {
      policyName: NAME,
      paramRef: { namespace: "kube-system", selector: {}, parameterNotFoundAction: "Allow" },
      validationActions: ["Deny"],
    },
  },
];
