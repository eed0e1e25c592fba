/**
 * Renders the admission policy that protects a volume from its creation until a controller has inspected it. Helm's
 * rollback may remove a claim seconds after the upgrade created it, and the provisioner deletes only Released volumes.
 */
import { VOLUMES_PROVISIONER } from "../model.ts";
import { GUARD_ANNOTATION, PROVISIONED_BY_ANNOTATION } from "./model.ts";

const NAME = "corium-new-volumes";
const API_VERSION = "admissionregistration.k8s.io/v1";
/** The limit outlasts a power failure, but lets a cluster delete volumes after a rollback to an older release. */
const MAX_HOLD = "72h";

/** A volume does not show who made its claim, so this covers those outside the add-ons too. */
const IS_HELD = [
  `object.metadata.?annotations[?'${PROVISIONED_BY_ANNOTATION}'].orValue('') == '${VOLUMES_PROVISIONER}'`,
  `!('${GUARD_ANNOTATION}' in object.metadata.annotations)`,
  "oldObject.status.phase == 'Bound' && object.status.phase == 'Released'",
  `timestamp(object.status.lastPhaseTransitionTime) - timestamp(object.metadata.creationTimestamp) < duration('${MAX_HOLD}')`,
].join(" && ");

export const NEW_VOLUME_POLICY: readonly object[] = [
  {
    apiVersion: API_VERSION,
    kind: "ValidatingAdmissionPolicy",
    metadata: { name: NAME },
    spec: {
      failurePolicy: "Ignore",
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
      validationActions: ["Deny"],
    },
  },
];
