//! ControllerRegistration: records a controller's endpoints and supported features (KIP-919). The latest registration
//! wins. UnregisterController removes it, so that a controller which is gone no longer limits the features.

use model::{BrokerId, ErrorCode};
use protocol::internal_records::metadata::{
    RegisterControllerRecord, UnregisterControllerRecord, register_controller_record,
};
use protocol::messages::controller_registration_request::ControllerRegistrationRequest;
use protocol::messages::controller_registration_response::ControllerRegistrationResponse;
use protocol::messages::unregister_controller_request::UnregisterControllerRequest;
use protocol::messages::unregister_controller_response::UnregisterControllerResponse;

use super::{Controller, Outcome, Refusal};

impl Controller {
    /// # Errors
    /// If the metadata version is too old, or the id is negative.
    pub fn register_controller(
        &self,
        request: &ControllerRegistrationRequest,
    ) -> Result<Outcome<ControllerRegistrationResponse>, Refusal> {
        let version = self.image().features.metadata_version();
        if version.is_none_or(|version| !version.has_controller_registration()) {
            let message = "The current MetadataVersion is too old to support controller registrations.";
            return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
        }
        if request.controller_id < 0 {
            let message = format!("controller id {} is negative", request.controller_id);
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        let end_points = request
            .listeners
            .iter()
            .map(|listener| register_controller_record::ControllerEndpoint {
                name: listener.name.clone(),
                host: listener.host.clone(),
                port: listener.port,
                security_protocol: listener.security_protocol,
                ..Default::default()
            });
        let features = request
            .features
            .iter()
            .map(|feature| register_controller_record::ControllerFeature {
                name: feature.name.clone(),
                min_supported_version: feature.min_supported_version,
                max_supported_version: feature.max_supported_version,
                ..Default::default()
            });
        let record = RegisterControllerRecord {
            controller_id: request.controller_id,
            incarnation_id: request.incarnation_id,
            zk_migration_ready: request.zk_migration_ready,
            end_points: end_points.collect(),
            features: features.collect(),
            ..RegisterControllerRecord::default()
        };
        Ok(Outcome {
            records: vec![record.into()],
            response: ControllerRegistrationResponse::default(),
        })
    }

    /// A controller that still runs registers again.
    ///
    /// # Errors
    /// If the controller is this one or is unknown, or the metadata version is too old.
    pub fn unregister_controller(
        &self,
        request: &UnregisterControllerRequest,
    ) -> Result<Outcome<UnregisterControllerResponse>, Refusal> {
        let (controller_id, id) = (request.controller_id, BrokerId::from_wire(request.controller_id));
        if id == Some(self.options.node_id) {
            return Err(Refusal::new(
                ErrorCode::InvalidRequest,
                format!("Controller {controller_id} is the active one. Stop it first."),
            ));
        }
        let version = self.image().features.metadata_version();
        if version.is_none_or(|it| !it.has_controller_unregistration()) {
            return Err(Refusal::new(
                ErrorCode::UnsupportedVersion,
                "Unregistering a controller needs metadata.version 4.4-IV2.",
            ));
        }
        if id.is_none_or(|id| !self.image().cluster.controllers.contains_key(&id)) {
            return Err(Refusal::new(
                ErrorCode::ControllerIdNotRegistered,
                format!("Controller {controller_id} is not registered."),
            ));
        }
        let record = UnregisterControllerRecord {
            controller_id,
            ..Default::default()
        };
        Ok(Outcome {
            records: vec![record.into()],
            response: UnregisterControllerResponse::default(),
        })
    }
}
