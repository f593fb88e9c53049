//! The statuses of Gateways and their routes, with Gateway API's condition types and reasons.
//!
//! Whoever writes a status adds `observedGeneration` and `lastTransitionTime`.

use serde::Serialize;

use super::gateway::RouteGroupKind;
use super::route::GatewayParentRef;

/// One condition of a Gateway, a listener or a route.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    pub kind: ConditionKind,
    pub is_true: bool,
    pub reason: Reason,
    pub message: String,
}

impl Condition {
    /// A condition whose status is `True`.
    pub fn met(kind: ConditionKind, reason: Reason, message: impl Into<String>) -> Self {
        Self { kind, is_true: true, reason, message: message.into() }
    }

    /// A condition whose status is `False`.
    pub fn unmet(kind: ConditionKind, reason: Reason, message: impl Into<String>) -> Self {
        Self { kind, is_true: false, reason, message: message.into() }
    }

    /// Whether the object's owner must correct something.
    pub fn is_problem(&self) -> bool {
        match self.kind {
            ConditionKind::Accepted | ConditionKind::ResolvedRefs => !self.is_true,
            ConditionKind::Conflicted | ConditionKind::PartiallyInvalid => self.is_true,
            ConditionKind::Programmed
            | ConditionKind::OverlappingTLSConfig
            | ConditionKind::InsecureFrontendValidationMode => false,
        }
    }
}

/// Defines an enum whose variants are spelled as Gateway API spells them.
macro_rules! spelled {
    ($(#[$doc:meta])* $name:ident { $($variant:ident),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
        pub enum $name {
            $($variant),+
        }

        impl $name {
            /// The text in a status.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => stringify!($variant)),+
                }
            }
        }
    };
}

spelled!(
    /// A condition's `type`.
    ConditionKind {
        Accepted,
        Programmed,
        ResolvedRefs,
        Conflicted,
        OverlappingTLSConfig,
        InsecureFrontendValidationMode,
        PartiallyInvalid,
    }
);

spelled!(
    /// A condition's `reason`.
    Reason {
        Accepted,
        Programmed,
        ResolvedRefs,
        NoConflicts,
        Pending,
        Invalid,
        InvalidParameters,
        ListenersNotValid,
        UnsupportedAddress,
        AddressNotAssigned,
        PortUnavailable,
        UnsupportedProtocol,
        UnsupportedValue,
        HostnameConflict,
        ProtocolConflict,
        OverlappingHostnames,
        InvalidCertificateRef,
        InvalidRouteKinds,
        RefNotPermitted,
        NoMatchingParent,
        NotAllowedByListeners,
        NoMatchingListenerHostname,
        InvalidKind,
        BackendNotFound,
        Conflicted,
        ConfigurationChanged,
        InvalidCACertificateKind,
        InvalidCACertificateRef,
        InvalidClientCertificateRef,
        NoValidCACertificate,
        NotAllowed,
        ParentNotAccepted,
        TooManyListeners,
    }
);

/// The status of a ListenerSet, or of a Gateway without its addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatewayStatus {
    /// `Programmed` is true if there is a table to serve. Whoever runs the edge sets it to false
    /// while no process serves that table.
    pub conditions: Vec<Condition>,
    pub listeners: Vec<ListenerStatus>,
}

impl GatewayStatus {
    pub fn is_accepted(&self) -> bool {
        self.conditions.iter().any(|it| it.kind == ConditionKind::Accepted && it.is_true)
    }
}

/// The status of one listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerStatus {
    pub name: String,
    pub supported_kinds: Vec<RouteGroupKind>,
    pub attached_routes: u32,
    pub conditions: Vec<Condition>,
}

/// The status of a route for one of its `parentRefs`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteParentStatus {
    pub parent: GatewayParentRef,
    pub conditions: Vec<Condition>,
}
