//! Envelope 0: carries a client's request from a broker to the controller with the client's identity (KIP-590).

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;

use bytes::Bytes;
use metadata::FORWARDED_APIS;
use model::ErrorCode;
use network::RequestContext;
use protocol::header::{decode_request_header, decode_response_header, encode_request_header, encode_response_header};
use protocol::messages::default_principal_data::DefaultPrincipalData;
use protocol::messages::envelope_request::EnvelopeRequest;
use protocol::messages::envelope_response::EnvelopeResponse;
use protocol::{ApiKey, EncodeError, Message, Reader, Request, Response, Writer};
use security::{CallContext, Principal};

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=0;
const PRINCIPAL_VERSION: i16 = 0;

pub(crate) fn wrap(request: &Request, client: &RequestContext) -> Result<EnvelopeRequest, EncodeError> {
    let (mut data, mut principal) = (Writer::new(), Writer::new());
    let client_id = client.client_id.as_deref();
    encode_request_header(
        request.api_key(),
        client.api_version,
        client.correlation_id,
        client_id,
        &mut data,
    )?;
    request.encode(&mut data, client.api_version)?;
    principal.i16(PRINCIPAL_VERSION);
    let identity = DefaultPrincipalData {
        r#type: client.caller.principal.kind.clone().into(),
        name: client.caller.principal.name.clone().into(),
        ..Default::default()
    };
    identity.encode(&mut principal, PRINCIPAL_VERSION)?;
    Ok(EnvelopeRequest {
        request_data: data.into_bytes(),
        request_principal: Some(principal.into_bytes()),
        client_host_address: match client.caller.address.ip() {
            IpAddr::V4(address) => Bytes::copy_from_slice(&address.octets()),
            IpAddr::V6(address) => Bytes::copy_from_slice(&address.octets()),
        },
        ..Default::default()
    })
}

/// Returns the client's request and its context. `outer` is the context of the envelope.
pub(crate) fn open(envelope: &EnvelopeRequest, outer: &RequestContext) -> Result<(RequestContext, Request), ErrorCode> {
    let principal = envelope
        .request_principal
        .as_ref()
        .and_then(principal)
        .ok_or(ErrorCode::PrincipalDeserializationFailure)?;
    let host = &envelope.client_host_address[..];
    let host = <[u8; 4]>::try_from(host)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(host).map(IpAddr::from));
    let mut reader = Reader::new(envelope.request_data.clone());
    let (api_key, header) = decode_request_header(&mut reader).map_err(|_| ErrorCode::InvalidRequest)?;
    let (_, versions) = FORWARDED_APIS
        .iter()
        .find(|(key, _)| *key == api_key)
        .ok_or(ErrorCode::InvalidRequest)?;
    if !versions.contains(&header.request_api_version) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    let context = RequestContext {
        caller: CallContext::new(
            principal,
            SocketAddr::new(host.map_err(|_| ErrorCode::InvalidRequest)?, 0),
        ),
        listener: outer.listener.clone(),
        connection: 0,
        client_id: header.client_id,
        correlation_id: header.correlation_id,
        api_version: header.request_api_version,
    };
    let request = Request::decode(api_key, context.api_version, &mut reader).map_err(|_| ErrorCode::InvalidRequest)?;
    Ok((context, request))
}

fn principal(bytes: &Bytes) -> Option<Principal> {
    let data = bytes.strip_prefix(&PRINCIPAL_VERSION.to_be_bytes())?;
    let data = DefaultPrincipalData::decode(&mut Reader::new(bytes.slice_ref(data)), PRINCIPAL_VERSION).ok()?;
    Some(Principal {
        kind: data.r#type.into(),
        name: data.name.into(),
    })
}

pub(crate) fn wrap_response(response: &Response, client: &RequestContext) -> Result<EnvelopeResponse, ErrorCode> {
    let mut data = Writer::new();
    encode_response_header(response.api_key(), client.api_version, client.correlation_id, &mut data)
        .and_then(|()| response.encode(&mut data, client.api_version))
        .map_err(|_| ErrorCode::UnknownServerError)?;
    Ok(EnvelopeResponse {
        response_data: Some(data.into_bytes()),
        ..Default::default()
    })
}

pub(crate) fn open_response(envelope: EnvelopeResponse, api_key: ApiKey, version: i16) -> Result<Response, ErrorCode> {
    if envelope.error_code != ErrorCode::None.code() {
        return Err(ErrorCode::from_code(envelope.error_code).unwrap_or(ErrorCode::UnknownServerError));
    }
    let mut reader = Reader::new(envelope.response_data.unwrap_or_default());
    decode_response_header(api_key, version, &mut reader)
        .and_then(|_| Response::decode(api_key, version, &mut reader))
        .map_err(|_| ErrorCode::UnknownServerError)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::{create, register};

    #[test]
    fn an_envelope_carries_the_client_and_only_requests_that_clients_may_send() {
        let client = RequestContext {
            caller: CallContext::new(Principal::user("ann"), "[::1]:0".parse().unwrap()),
            listener: "PLAINTEXT".into(),
            connection: 0,
            client_id: Some("admin".into()),
            correlation_id: 7,
            api_version: 4,
        };
        let broker = RequestContext {
            caller: CallContext::anonymous(),
            api_version: 0,
            ..client.clone()
        };
        let request = Request::from(create("t", 1));
        let mut envelope = wrap(&request, &client).unwrap();
        let (context, opened) = open(&envelope, &broker).unwrap();
        assert_eq!((format!("{context:?}"), opened), (format!("{client:?}"), request));
        envelope.request_principal = Some(Bytes::from_static(&[0]));
        assert_eq!(
            open(&envelope, &broker).err(),
            Some(ErrorCode::PrincipalDeserializationFailure)
        );
        let envelope = wrap(&register(1).into(), &client).unwrap();
        assert_eq!(open(&envelope, &broker).err(), Some(ErrorCode::InvalidRequest));
    }
}
