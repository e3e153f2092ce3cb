import{n as e}from"./rolldown-runtime-WkwZ5CU-.js";import{D as t,E as n,O as r,S as i,a,b as o,g as s,m as c,p as l}from"./libraries-DxhiRl5c.js";import{Ct as u,Fn as d,Ht as f,Jn as p,Jt as m,Kt as h,Pn as g,St as _,Ut as v,Yt as y,Zt as b,er as x,ft as S,nt as ee,rr as C,tt as te}from"./shared-BPc9F0rK.js";/* empty css                  */import{t as w}from"./Reason-BFl9ZOKG.js";import{a as T,i as E,r as ne,t as D}from"./CodeArea-CIw1_0iw.js";import{i as O,t as k}from"./RecordRows-Drq8uCx0.js";import{a as A,c as j,i as M,o as N,s as P}from"./requests-HcmIexnu.js";var F=e(r(),1),I=t(),L=`Could not apply the pipeline`;function re({draft:e,plan:t,isNew:r,onClose:i}){let{name:a}=e,c=n(),l=s(),d=o({mutationFn:()=>A(e,{replay:t.needs_replay}),onSuccess:()=>c.invalidateQueries({refetchType:`none`})}),f=()=>d.mutate(void 0,{onSuccess:()=>void l({to:`/pipelines/$pipeline`,params:{pipeline:a},ignoreBlocker:!0})}),p=d.isPending||d.isSuccess;return r&&t.action!==`create`?(0,I.jsxs)(_,{title:`The name is taken`,onClose:i,children:[(0,I.jsxs)(`p`,{children:[`A pipeline named `,(0,I.jsx)(`b`,{className:`wrap`,children:a}),` exists already. Choose another name, or edit that pipeline.`]}),(0,I.jsx)(`form`,{method:`dialog`,className:`controls`,children:(0,I.jsx)(`button`,{type:`submit`,className:`button primary`,children:`Back to the text`})})]}):t.needs_replay||t.loses_state.length>0?(0,I.jsxs)(te,{title:`Apply and lose state`,name:a,action:t.needs_replay?`Apply and replay`:`Apply`,failure:L,error:d.error,isPending:p,details:(0,I.jsx)(R,{plan:t}),onConfirm:f,onClose:i,children:[`This change cannot keep the state.`,t.needs_replay&&` Every step starts empty, and the input is read again. The new results follow the earlier ones.`]}):(0,I.jsxs)(_,{title:`Plan`,onClose:i,children:[(0,I.jsx)(`p`,{children:ie(t)}),(0,I.jsx)(R,{plan:t}),d.isError&&(0,I.jsx)(m,{error:d.error,title:L}),(0,I.jsx)(u,{children:(0,I.jsx)(`button`,{type:`button`,className:`button primary`,disabled:p,onClick:f,children:`Apply`})})]})}function ie({action:e}){return e===`create`?`This creates the pipeline and starts it.`:e===`none`?`Nothing changes in how the pipeline runs.`:`This changes the pipeline. Its state and positions are kept.`}function R({plan:{action:e,changes:t,loses_state:n,create_topics:r,warnings:i}}){let a=r.map(({name:e,partitions:t,internal:n})=>`\`${e}\` with ${C(t,`partition`)}${n?` (internal)`:``}`);return(0,I.jsxs)(`div`,{className:`plan`,"data-plan":e,children:[(0,I.jsx)(z,{title:`State that is lost`,items:n}),(0,I.jsx)(z,{title:`Changes`,items:t}),(0,I.jsx)(z,{title:`New topics`,items:a}),[...new Set(i)].map(e=>(0,I.jsx)(h,{tone:`warn`,children:f(e)},e))]})}function z({title:e,items:t}){return t.length===0?null:(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(`h3`,{children:e}),(0,I.jsx)(`ul`,{children:[...new Set(t)].map(e=>(0,I.jsx)(`li`,{children:f(e)},e))})]})}var B=[[`3`,`3 records`],[`10`,`10 records`],[`100`,`100 records`]];function V({preview:{errors:e,warnings:t,input:n,steps:r}}){let[i,a]=(0,F.useState)(`3`);return e.length>0?(0,I.jsx)(v,{children:`Records appear when the text has no errors.`}):(0,I.jsxs)(`div`,{className:`samples`,children:[[...new Set(t)].map(e=>(0,I.jsx)(h,{tone:`warn`,children:(0,I.jsx)(`span`,{className:`wrap`,children:f(e)})},e)),n.length===0?(0,I.jsx)(v,{children:`The input has no records to try the steps on. Produce some, and they appear here.`}):(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(p,{label:`Records shown for each step`,value:i,options:B,onChange:a}),(0,I.jsx)(H,{id:`input`,title:`Input`,records:n,rejected:[],limit:Number(i)}),r.map(e=>(0,I.jsx)(H,{id:String(e.index),title:`After ${O(e)}, line ${e.line}`,records:e.records,rejected:e.rejected,limit:Number(i)},e.index))]})]})}function H({id:e,title:t,records:n,rejected:r,limit:i}){let a=r.slice(0,i).map(({reason:e,record:t},n)=>Object.assign(U(t,n),{reason:e}));return(0,I.jsxs)(`div`,{"data-sample":e,"data-records":n.length,"data-rejected":r.length,children:[(0,I.jsxs)(`div`,{className:`controls`,children:[(0,I.jsx)(`h3`,{className:`wrap`,children:t}),(0,I.jsx)(`span`,{className:`quiet`,children:C(n.length,`record`)}),r.length>0&&(0,I.jsxs)(b,{tone:`warn`,children:[x(r.length),` rejected`]})]}),n.length>0&&(0,I.jsx)(k,{label:t,rows:n.slice(0,i).map(U),isWindowed:n.some(({window:e})=>e)}),a.length>0&&(0,I.jsx)(k,{label:`${t}: rejected`,rows:a,isWindowed:r.some(({record:e})=>e.window),below:({reason:e})=>(0,I.jsx)(`span`,{className:`wrap`,children:(0,I.jsxs)(b,{tone:`warn`,children:[`Rejected: `,(0,I.jsx)(w,{text:e})]})})})]})}function U({key:e,value:t,timestamp_ms:n,window:r},i){return{id:i,key:e??null,value:t??null,start:r?.start_ms??n??null}}var W=400;function G({name:e,saved:t,modules:n,isNew:r,children:a}){let[s,c]=(0,F.useState)(t),l=(0,F.useRef)(null),u=i(M({name:K(e),text:K(s),modules:n})),f=u.data?.preview,p=o({mutationFn:e=>A(e,{dry_run:!0})}),h=u.data?.text===s,g=p.variables?.text===s&&p.variables.name===e,_=g?P(p.error):[],v=_.length>0?_:f?.errors??[],b=_.length>0||h,x=e=>{c(e),p.reset()},S=e=>{l.current!==null&&ne(l.current,e)};return(0,I.jsxs)(I.Fragment,{children:[(0,I.jsxs)(`div`,{className:`split even`,"data-preview":h?`current`:`stale`,children:[(0,I.jsxs)(`form`,{className:`draft`,onSubmit:t=>{t.preventDefault(),p.isPending||p.mutate({name:e,text:s,modules:n})},children:[a,(0,I.jsx)(D,{ref:l,label:`Text`,text:s,errors:b?v:[],onChange:x}),(0,I.jsxs)(`div`,{"aria-live":`polite`,children:[(0,I.jsx)(q,{errors:v,text:b?s:null,onEdit:S}),(0,I.jsx)(J,{steps:f?.steps??[],text:h?s:null,onEdit:S})]}),g&&p.isError&&_.length===0&&(0,I.jsx)(m,{error:p.error,title:`Could not plan the pipeline`}),(0,I.jsxs)(`p`,{className:`controls`,children:[(0,I.jsx)(`button`,{type:`submit`,className:`button primary`,"aria-disabled":p.isPending,children:`Review the plan`}),_.length>0&&(0,I.jsx)(`span`,{className:`bad`,role:`alert`,children:`Correct the errors first.`})]})]}),(0,I.jsxs)(d,{title:`Preview`,summary:`The latest input records after each step. Nothing is written.`,children:[(0,I.jsx)(y,{query:u,what:`the preview`}),f!==void 0&&(0,I.jsx)(V,{preview:f})]})]}),g&&p.isSuccess&&(0,I.jsx)(re,{draft:p.variables,plan:p.data,isNew:r,onClose:()=>p.reset()}),(0,I.jsx)(oe,{isChanged:s!==t})]})}function K(e){let[t,n]=(0,F.useState)(e);return(0,F.useEffect)(()=>{let t=setTimeout(()=>n(e),W);return()=>clearTimeout(t)},[e]),t}function q({errors:e,text:t,onEdit:n}){return e.map(({line:e,column:r,message:i,corrected_line:a},o)=>(0,I.jsxs)(h,{tone:`bad`,action:typeof a==`string`&&(0,I.jsxs)(`button`,{type:`button`,className:`button`,disabled:t===null,onClick:()=>n(T(t??``,e,a)),children:[`Correct line `,e]}),children:[(0,I.jsxs)(`p`,{className:`wrap`,"data-error":`${e}:${r}`,children:[(0,I.jsx)(Y,{line:e,column:r,text:t,onEdit:n}),` `,f(i)]}),typeof a==`string`&&(0,I.jsx)(`pre`,{children:a})]},o))}function J({steps:e,text:t,onEdit:n}){return e.filter(({rejected:e})=>e.length>0).map(e=>(0,I.jsx)(h,{tone:`warn`,children:(0,I.jsxs)(`p`,{className:`wrap`,"data-rejecting":e.line,children:[(0,I.jsx)(Y,{line:e.line,text:t,onEdit:n}),` `,O(e),` rejects `,C(e.rejected.length,`record`),` of the preview. First reason: `,(0,I.jsx)(w,{text:e.rejected[0]?.reason})]})},e.index))}function Y({line:e,column:t,text:n,onEdit:r}){return(0,I.jsxs)(`button`,{type:`button`,className:`name result-key`,title:`Go to this place`,disabled:n===null,onClick:()=>{let i=E(n??``,e,t??1);r({from:i,to:i,insert:``,selection:[i,i]})},children:[`Line `,e,t!==void 0&&`, column ${t}`,`:`]})}var X=({search:e})=>`recipe`in e?e.recipe:void 0;function ae({current:e,next:t}){return e.pathname!==t.pathname||X(e)!==X(t)}function oe({isChanged:e}){let t=a({shouldBlockFn:ae,disabled:!e,withResolver:!0});return t.status===`blocked`?(0,I.jsxs)(_,{title:`Discard your changes?`,onClose:t.reset,children:[(0,I.jsx)(`p`,{children:`The text has changes that are not applied.`}),(0,I.jsx)(u,{children:(0,I.jsx)(`button`,{type:`button`,className:`button danger`,onClick:t.proceed,children:`Discard changes`})})]}):null}var Z=[{id:`count`,title:`Count per minute`,text:`# Replace the topics and fields with your own.
from: orders
idle_after: 10s
steps:
  - key: value.country
  - aggregate:
      name: per-minute
      window: { type: tumbling, size: 1m, grace: 10s }
      emit: update
      fields:
        orders: count()
        revenue: sum(value.total)
to: orders-per-minute
`},{id:`route`,title:`Filter and route`,text:`# Large orders leave at the route. The others reach the output.
from: orders
steps:
  - filter: value.total > 0
  - route:
      - when: value.total >= 1000
        to: large-orders
to: small-orders
`},{id:`enrich`,title:`Enrich`,text:`# The topic of a lookup is compacted, and has one record for each key.
from: orders
steps:
  - lookup:
      topic: countries
      key: value.country
      as: country_details
to: enriched-orders
`},{id:`sessions`,title:`Sessions`,text:`# A customer's session ends after 30 minutes without an order.
from: orders
idle_after: 1m
steps:
  - key: value.customer
  - aggregate:
      name: visits
      window: { type: session, gap: 30m }
      emit: final
      fields:
        orders: count()
        spent: sum(value.total)
to: customer-sessions
`},{id:`dedupe`,title:`Remove duplicates`,text:`# Keeps the first order with each id within an hour.
from: orders
steps:
  - dedupe:
      by: value.id
      within: 1h
to: unique-orders
`},{id:`alert`,title:`Alert on a threshold`,text:`# Reports customers with more than ten orders in five minutes.
from: orders
idle_after: 10s
steps:
  - key: value.customer
  - aggregate:
      name: recent
      window: { type: tumbling, size: 5m }
      emit: final
      fields:
        orders: count()
  - filter: value.orders > 10
to: order-alerts
`}],se=l(`/pipelines/-/new`),ce=l(`/pipelines/$pipeline/edit`),Q=`Nothing changes until you have reviewed the plan and applied it.`,$=`[A-Za-z0-9_\\-]+`,le={};function ue(){let{recipe:e}=se.useSearch(),t=Z.find(({id:t})=>t===e)??Z[0],[n,r]=(0,F.useState)(``),i=RegExp(`^${$}$`).test(n);return(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(g,{title:`New pipeline`,parent:(0,I.jsx)(c,{to:`/pipelines`,children:`Pipelines`}),summary:Q}),(0,I.jsxs)(`nav`,{className:`controls recipes`,"aria-label":`Recipes`,children:[(0,I.jsx)(`span`,{className:`quiet`,children:`Start from`}),Z.map(({id:e,title:n})=>(0,I.jsx)(c,{className:e===t.id?`button chosen`:`button`,from:`/pipelines/-/new`,search:t=>({...t,recipe:e}),replace:!0,children:n},e))]}),(0,I.jsx)(G,{name:i?n:``,saved:t.text,modules:le,isNew:!0,children:(0,I.jsx)(ee,{label:`Name`,hint:`Letters, digits, underscore and hyphen`,children:e=>(0,I.jsx)(`input`,{...e,required:!0,pattern:$,autoComplete:`off`,value:n,onChange:e=>r(e.target.value)})})},e)]})}function de(){let{pipeline:e}=ce.useParams(),t=i({...j(e),refetchOnMount:`always`}),n=i({...N(e),refetchOnMount:`always`}),[r,a]=(0,F.useState)(null);return r===null&&t.isSuccess&&t.isFetchedAfterMount&&n.isSuccess&&n.isFetchedAfterMount&&a({text:t.data,modules:n.data.modules}),(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(g,{title:`Edit`,parent:(0,I.jsx)(S,{pipeline:e}),documentTitle:[`Edit`,e,`Pipelines`],summary:Q}),r===null?(0,I.jsx)(y,{query:t.isSuccess?n:t,what:`the pipeline`,children:(0,I.jsx)(c,{className:`button`,to:`/pipelines`,children:`All pipelines`})}):(0,I.jsxs)(I.Fragment,{children:[t.data!==r.text&&(0,I.jsx)(h,{tone:`warn`,children:`The pipeline has changed since you opened it. Applying your text undoes that change.`}),(0,I.jsx)(G,{name:e,saved:r.text,modules:{...r.modules,...n.data?.modules},isNew:!1})]})]})}export{de as EditPipelinePage,ue as NewPipelinePage};